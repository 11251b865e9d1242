# numops: sums and products of numbers that omap values hold as text
def no(o, m, k, v): call(o, 'numops', m, s(k) + s(v)); dump(o)
N = 'nu'
no(N, 'add', 'k', '1'); no(N, 'mul', 'k', '2'); setomap(N, 'k', b''); no(N, 'add', 'k', '1.5'); no(N, 'add', 'k', '-3'); no(N, 'mul', 'k', '2.25'); no(N, 'add', 'absent', '1')
TEXTS = ['0', '-0', '1', '1e3', '1E+3', '123456789.5', '1234567890.5', '12345678905', '123456789012', '0.1', '0.0001', '0.00001234567', '0.00001', '1e-5', '99999999995', '9999999999.5', '1e300', '1e400', '-1e400', '1e-400', '4.9e-324', 'inf', '-INF', 'infinity', 'infinit', 'nan', '-nan', 'nan(12)', 'nan(', 'NaN(a_b)', ' 7', '7 ', '\t\n\v\f\r7', '+7', '+-7', '', ' ', '-', '.', '.5', '5.', '-.5e1', '1e', '1e+', '0x', '0x1', '0X1P4', '0x1.8p-1', '0x.8', '0x1p', '0xg', '0x1.fffffffffffff8p0', '0x123456789abcdef01', '1_0', '1,5', 'abc', '12\0garbage', '\0', '007', '3.14159265358979', '2.5e-7', '1e10', '1e9', '-1e10', '0x1p-1080', '0x1p2000']
for x in TEXTS:
    setomap(N, 'k', b''); no(N, 'add', 'k', x); setomap(N, 'k', x.encode()); no(N, 'add', 'k', '1'); setomap(N, 'k', b'3'); no(N, 'mul', 'k', x)
call(N, 'numops', 'add', s('k')); call(N, 'numops', 'mul', s('k') + u32(5) + b'1'); create('nu2'); no('nu2', 'add', 'k', '1')
