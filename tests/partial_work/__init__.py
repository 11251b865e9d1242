"""The tester of partial work: an interrupted command leaves its result absent or whole."""
