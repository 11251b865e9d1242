# cmpomap: comparisons of omap values with given ones, alone or before a change
def cv(o, m, mode, op, pairs, default=None): call(o, 'cmpomap', m, ver(1, 1, u8(mode) + u8(op) + lst([s(k) + s(v) for k, v in pairs]) + (b'' if m == 'cmp_rm_keys' else u8(0) if default is None else u8(1) + s(default))))
K, MS = 'co', ('cmp_vals', 'cmp_set_vals', 'cmp_rm_keys')
def fresh():
    for k, v in (('s', b'mid'), ('u', u64(5)), ('e', b''), ('short', b'\1\2')): setomap(K, k, v)
for m in MS: cv(K, m, 1, 1, [('s', 'mid')]); cv(K, m, 1, 1, [('s', 'mid')], 'mid'); cv(K, m, 1, 1, []); dump(K)
fresh()
for op in range(8):
    for v in ('aaa', 'mid', 'midd', 'zzz', '', b'\x80', b'mi\xff', b'mid\x80'): cv(K, 'cmp_vals', 1, op, [('s', v)])
    for v in (u64(4), u64(5), u64(6), u64(2**63), b'', b'\1', u64(5) + b'x'): cv(K, 'cmp_vals', 2, op, [('u', v)])
for m in MS:
    for mode in (0, 1, 2, 3):
        for pairs in ([('s', 'mid'), ('u', u64(5))], [('e', u64(0)), ('no', u64(0))], [('short', u64(1))], [('e', ''), ('e', 'x')], [('zz', u64(9)), ('aa', u64(9))], [('no', 'x'), ('s', 'mid')]):
            for d in (None, b'', u64(9)):
                if d is not None and m == 'cmp_rm_keys': continue
                cv(K, m, mode, 1, pairs, d)
        if m != 'cmp_vals': dump(K); fresh()
    for op in (0, 3, 6): cv(K, m, 1, op, [('s', 'zzz'), ('no', 'x')], 'a'); dump(K)
    call(K, 'cmpomap', m, ver(2, 2, b'')); call(K, 'cmpomap', m, ver(1, 1, u8(1) + u8(1) + u32(2**32 - 1)))
