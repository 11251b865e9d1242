# refcount: references to an object by tag; the last one that goes takes the object along
def rc(o, m, *a): call(o, 'refcount', m, ver(1, 1, b''.join(a)))
def rget(o, t, implicit=0): rc(o, 'get', s(t), u8(implicit)); dump(o)
def rput(o, t, implicit=0): rc(o, 'put', s(t), u8(implicit)); dump(o)
def rread(o):
    for i in (0, 1): rc(o, 'read', u8(i))
def rset(o, *t): rc(o, 'set', lst([s(x) for x in t])); dump(o)
R = 'rc'
rread(R); rput(R, 'a'); rput(R, 'a', 1); rget(R, 'a'); rget(R, 'a', 1); rset(R); rset(R, 'b', 'a', 'b'); rread(R); rset(R); dump(R)
create(R); rread(R); rput(R, 'a'); rget(R, 'a'); rget(R, 'a'); rget(R, 'b'); rget(R, ''); rread(R); rput(R, 'zz'); rput(R, 'zz', 1); rread(R); rput(R, 'a'); rput(R, 'a'); rget(R, 'a'); rput(R, 'a'); rread(R); rput(R, 'b'); rread(R)
for left in ('x', ''):
    remove(R) if left == 'x' else None
    create(R); rget(R, 'x', 1); rread(R); rput(R, 'y', 1); rread(R); rput(R, 'y', 1); rput(R, left); dump(R)
remove(R); create(R); rput(R, 'only', 1); dump(R)
create('rd'); rset('rd', 'b\xe9', '\0'); rread('rd'); rput('rd', 'b\xe9')
for i, v in enumerate((b'', b'\1\1\4\0\0\0\0\0\0\0', ver(2, 1, lst([]) + lst([])), ver(1, 1, lst([s('a') + u8(1)])), ver(3, 3, lst([])), ver(2, 1, lst([s('a') + u8(0)]) + lst([s('b')])), ver(2, 1, b'\xff' * 8))):
    o = 'rx%d' % i; setxattr(o, 'refcount', v); rread(o); rget(o, 'b'); rput(o, 'b'); rput(o, 'a'); dump(o)
