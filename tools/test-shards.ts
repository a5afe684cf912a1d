// Splits the full tier into parts that can run on separate machines.

export interface Shard {
  /** Starts at 1. */
  readonly number: number;
  readonly count: number;
}

/** @throws {Error} Unless the text has the form `2/3`. */
export function parseShard(text: string): Shard {
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.map(Number) ?? [];
  if (number < 1 || number > count) throw new Error(`invalid shard "${text}": use N/COUNT, such as 1/3`);
  return { number, count };
}

/** Deals the tests out to the shards in turn, so that each gets a part of every suite. */
export function testsOfShard(tests: readonly string[], { number, count }: Shard): string[] {
  return tests.toSorted().filter((_, index) => index % count === number - 1);
}
