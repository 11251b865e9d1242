# version: a counter with a random tag on an object
def objv(v, t): return ver(1, 1, u64(v) + s(t))
def cond(c, v, t): return ver(1, 1, objv(v, t) + u32(c))
def ve(o, m, *a): call(o, 'version', m, ver(1, 1, b''.join(a)))
def learn(o):
    try: r, out = io.execute(o, 'version', 'read', b'', 4096)
    except rados.Error: return
    tag = out[24:48]
    if len(tag) == 24: RANDOM.add(tag)
def inc(o, *conds, m='inc'):
    try: before = io.get_xattr(o, 'ceph.objclass.version')
    except rados.Error: before = None
    ve(o, m, objv(0, ''), lst(list(conds)))
    if before is None: learn(o)
    dump(o)
V = 've'
call(V, 'version', 'read'); ve(V, 'check_conds', objv(0, ''), lst([])); inc(V); call(V, 'version', 'read'); inc(V); call(V, 'version', 'read')
create('ve2'); call('ve2', 'version', 'read'); ve('ve2', 'check_conds', objv(0, ''), lst([])); ve('ve2', 'check_conds', objv(0, ''), lst([cond(1, 0, '')])); ve('ve2', 'check_conds', objv(0, ''), lst([cond(2, 0, '')]))
inc('ve2', cond(1, 5, 'x')); inc('ve2', cond(1, 1, 'x')); inc('ve2', cond(3, 1, 'x')); call('ve2', 'version', 'read')
ve(V, 'set', objv(7, 'tag')); dump(V); call(V, 'version', 'read')
for c in range(10):
    for v, t in ((7, 'tag'), (7, 'no'), (6, 'tag'), (8, 'tag')): ve(V, 'check_conds', objv(0, ''), lst([cond(c, v, t)]))
ve(V, 'check_conds', objv(0, ''), lst([cond(1, 7, 'tag'), cond(7, 7, 'tag')])); ve(V, 'check_conds', objv(0, ''), lst([cond(2**32 - 1, 7, 'tag')]))
inc(V, cond(1, 7, 'tag'), m='inc_conds'); inc(V, cond(1, 7, 'tag'), m='inc_conds'); inc(V, cond(7, 7, 'tag')); ve(V, 'set', objv(NONE, '')); inc(V); call(V, 'version', 'read')
for i, v in enumerate((b'', b'\1\1\x08\0\0\0' + u64(1), ver(2, 2, u64(1) + s('a')), ver(2, 1, u64(1) + s('a') + b'more'))):
    o = 'vx%d' % i; setxattr(o, 'ceph.objclass.version', v); call(o, 'version', 'read'); ve(o, 'check_conds', objv(0, ''), lst([])); inc(o)
