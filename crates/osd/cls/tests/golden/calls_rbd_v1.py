# rbd, format 1: snapshots in the data of NAME.rbd
def old(snaps=(), seq=0, size=1 << 30, count=None, names=None, namelen=None):
    n = b''.join(x[2] + b'\0' for x in snaps) if names is None else names
    return (b'<<< Rados Block Device Image >>>\n'.ljust(40, b'\0') + b'rb.0.1234.5678'.ljust(24, b'\0') + b'RBD\0' + b'001.005\0' + b'\x16\0\0\0' + u64(size) + u64(seq)
        + u32(len(snaps) if count is None else count) + u32(0) + u64(len(n) if namelen is None else namelen) + b''.join(u64(a) + u64(b) for a, b, _ in snaps) + n)
def os_(o, m, *a): rbd(o, 'snap_' + m, *a); dump(o)
V1 = 'v1.rbd'
for m, a in (('list', b''), ('add', s('a') + u64(1)), ('remove', s('a')), ('rename', u64(1) + s('b'))):
    for o, d in (('v1no', None), ('v1empty', b''), ('v1short', b'x' * 111)):
        if d is not None: write(o, d)
        os_(o, m, a)
write(V1, old()); os_(V1, 'list'); os_(V1, 'add', s('first') + u64(3)); os_(V1, 'list'); os_(V1, 'add', s('first') + u64(4)); os_(V1, 'add', s('older') + u64(2)); os_(V1, 'add', s('same') + u64(3)); os_(V1, 'add', s('b\u00e9') + u64(9)); os_(V1, 'add', s('') + u64(10)); os_(V1, 'add', s('fir') + u64(11)); os_(V1, 'add', s('x')); os_(V1, 'list')
os_(V1, 'rename', u64(3), s('fir')); os_(V1, 'rename', u64(3), s('first')); os_(V1, 'rename', u64(99), s('new')); os_(V1, 'rename', u64(3), s('much longer than before')); os_(V1, 'rename', u64(9), s('s')); os_(V1, 'rename', u64(11), s('last')); os_(V1, 'rename', u64(1)); os_(V1, 'list')
os_(V1, 'remove', s('nope')); os_(V1, 'remove', s('s')); os_(V1, 'remove', s('')); os_(V1, 'remove', s('last')); os_(V1, 'remove', b'\1'); os_(V1, 'list'); os_(V1, 'remove', s('same')); os_(V1, 'remove', s('much longer than before')); os_(V1, 'list'); os_(V1, 'remove', s('much longer than before')); os_(V1, 'add', s('again') + u64(12))
setomap(V1, 'snap_limit', u64(2)); os_(V1, 'add', s('two') + u64(13)); os_(V1, 'add', s('three') + u64(14)); os_(V1, 'add', s('two') + u64(14)); setomap(V1, 'snap_limit', b'\1'); os_(V1, 'add', s('three') + u64(14)); os_(V1, 'list')
