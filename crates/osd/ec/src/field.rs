//! Arithmetic in GF(2^8) with the polynomial 0x11d. Addition is XOR.

/// A factor's products with the 16 values of a low nibble, and with those of a high one.
pub(crate) type NibbleProducts = [[u8; 16]; 2];

/// By factor.
pub(crate) static NIBBLE_PRODUCTS: [NibbleProducts; 256] = {
    let mut table = [[[0; 16]; 2]; 256];
    let mut at = 0;
    while at < 256 * 16 {
        let factor = at / 16;
        let nibble = at % 16;
        table[factor][0][nibble] = mul_bitwise(factor as u8, nibble as u8);
        table[factor][1][nibble] = mul_bitwise(factor as u8, (nibble << 4) as u8);
        at += 1;
    }

    table
};

/// The product by its definition, for tables.
pub(crate) const fn mul_bitwise(mut a: u8, mut b: u8) -> u8 {
    let mut product = 0;
    while b != 0 {
        product ^= a * (b & 1);
        a = (a << 1) ^ (0x1d * (a >> 7));
        b >>= 1;
    }

    product
}

pub(crate) fn mul(a: u8, b: u8) -> u8 {
    let [low, high] = &NIBBLE_PRODUCTS[usize::from(a)];
    low[usize::from(b & 15)] ^ high[usize::from(b >> 4)]
}

pub(crate) fn pow(base: u8, exponent: usize) -> u8 {
    let bits = (0..usize::BITS - exponent.leading_zeros()).rev();
    bits.fold(1, |power, bit| mul(mul(power, power), if exponent >> bit & 1 == 1 { base } else { 1 }))
}

/// The inverse of a number other than 0.
pub(crate) fn inverse(a: u8) -> u8 {
    pow(a, 254)
}

/// The weights by which `rows`, a square matrix, add up to `target`. `None` if the matrix is singular.
pub(crate) fn solve(rows: &[&[u8]], target: &[u8]) -> Option<Vec<u8>> {
    let n = rows.len();

    // Gauss-Jordan elimination, with one equation for each column.
    let equation = |column: usize| rows.iter().chain([&target]).map(|row| row[column]).collect();
    let mut equations: Vec<Vec<u8>> = (0..n).map(equation).collect();
    for unknown in 0..n {
        let found = (unknown..n).find(|at| equations[*at][unknown] != 0)?;
        equations.swap(unknown, found);

        let mut pivot = std::mem::take(&mut equations[unknown]);
        let scale = inverse(pivot[unknown]);
        pivot.iter_mut().for_each(|x| *x = mul(scale, *x));
        for other in &mut equations {
            let Some(&factor) = other.get(unknown) else { continue };
            other.iter_mut().zip(&pivot).for_each(|(x, p)| *x ^= mul(factor, *p));
        }

        equations[unknown] = pivot;
    }

    Some(equations.iter().map(|equation| equation[n]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_and_inverses_agree_with_the_definition() {
        for a in 0..=255 {
            assert!((0..=255).all(|b| mul(a, b) == mul_bitwise(b, a)), "{a}");
            assert!(a == 0 || mul(a, inverse(a)) == 1, "{a}");
        }
    }

    #[test]
    fn a_singular_matrix_has_no_solution() {
        assert_eq!(solve(&[&[1, 2], &[2, 4]], &[1, 0]), None);
    }
}
