# hello: the example class, with its two methods that break their own promise
for o in ('he',):
    for m in ('record_hello', 'replay', 'turn_it_to_11', 'bad_reader', 'bad_writer', 'say_hello', 'write_return_data', 'writes_dont_return_data', 'write_too_much_return_data', 'record_hello'):
        for inp in (b'', b'Bob \xc3\xa9', b'x' * 101): call(o, 'hello', m, inp); dump(o)
call('he2', 'hello', 'record_hello', b'y' * 101); call('he2', 'hello', 'record_hello', b'y' * 100); dump('he2')
call('he3', 'hello', 'turn_it_to_11'); dump('he3')
write('he4', b'q' * 1200); call('he4', 'hello', 'replay'); call('he4', 'hello', 'turn_it_to_11'); dump('he4')
