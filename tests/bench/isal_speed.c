/* ISA-L's speed on one core, with the codes, sizes and output of crates/osd/ec/examples/ec_speed.rs. */
#include <isa-l/erasure_code.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { K_MAX = 8, M_MAX = 3, SHARD_MAX = 1 << 20 };

static double now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static double gb_per_second(int k, int m, int len, unsigned char *weights, unsigned char *memory)
{
	unsigned char tables[32 * K_MAX * M_MAX], *shards[K_MAX + M_MAX];
	for (int i = 0; i < k + m; i++)
		shards[i] = memory + i * len;
	ec_init_tables(k, m, weights, tables);
	double start = now(), bytes = 0;
	while (now() - start < 0.3)
		for (int i = 0; i < 32; i++, bytes += k * len)
			ec_encode_data(len, k, m, tables, shards, shards + k);
	return bytes / (now() - start) / 1e9;
}

int main(void)
{
	static _Alignas(64) unsigned char memory[(K_MAX + M_MAX) * SHARD_MAX];
	const int codes[][2] = {{2, 1}, {4, 2}, {8, 3}}, lens[] = {512, 4096, 65536, SHARD_MAX};
	for (size_t i = 0; i < sizeof memory; i++)
		memory[i] = rand();
	for (int c = 0; c < 3; c++) {
		int k = codes[c][0], m = codes[c][1];
		unsigned char matrix[(K_MAX + M_MAX) * K_MAX], inverse[K_MAX * K_MAX];
		/* The first m shards are lost. Inverting overwrites the rows of the others. */
		gf_gen_rs_matrix(matrix, k + m, k);
		if (gf_invert_matrix(matrix + m * k, inverse, k))
			return 1;
		gf_gen_rs_matrix(matrix, k + m, k);
		for (int l = 0; l < 4; l++) {
			double encode = gb_per_second(k, m, lens[l], matrix + k * k, memory);
			double decode = gb_per_second(k, m, lens[l], inverse, memory);
			printf("%d+%d %13d %12.1f %12.1f\n", k, m, lens[l], encode, decode);
		}
	}
	return 0;
}
