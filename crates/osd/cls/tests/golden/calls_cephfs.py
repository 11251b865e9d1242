# cephfs: what a scan of the data pool learns of an inode, gathered on its first object
def ac(o, idx, size, mtime, a='scan_ceiling', b='scan_max_mtime', c='scan_max_size'): call(o, 'cephfs', 'accumulate_inode_metadata', ver(1, 1, s(a) + s(b) + s(c) + u64(idx) + u64(size) + s64(mtime))); dump(o)
F = 'cf'
ac(F, 3, 100, 50); ac(F, 2, 200, 40); ac(F, 3, 300, 60); ac(F, 4, 1, -1); ac(F, 4, 2, 2**40); ac('cf2', 0, 0, -5); ac('cf2', 0, 0, -6); ac('cf2', 0, 0, -4); ac('cf2', NONE, NONE, 0); create('cf3'); ac('cf3', 1, 2, 3)
for x in (b'', b'\1', u64(5), u64(5) + b'x', ver(1, 1, u64(9) * 2), ver(1, 1, u64(9) * 2) + b'x', ver(2, 2, u64(9) * 2), ver(1, 1, u64(9))):
    for k in ('scan_ceiling', 'scan_max_mtime', 'scan_max_size'): setxattr('cfx', k, x)
    ac('cfx', 2, 2, 2)
ac('cfl', 1, 1, 1, 'n' * 101); ac('cfl', 1, 1, 1, 'n' * 100)
