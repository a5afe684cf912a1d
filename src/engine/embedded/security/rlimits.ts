import { embeddedError } from '../errors.ts';
import type { OciRlimit } from '../spec/oci.ts';

/** Maps Docker's ulimit names to their rows in `/proc/self/limits`. */
const resources: Readonly<Record<string, { readonly line: string }>> = {
  as: { line: 'Max address space' },
  core: { line: 'Max core file size' },
  cpu: { line: 'Max cpu time' },
  data: { line: 'Max data size' },
  fsize: { line: 'Max file size' },
  locks: { line: 'Max file locks' },
  memlock: { line: 'Max locked memory' },
  msgqueue: { line: 'Max msgqueue size' },
  nice: { line: 'Max nice priority' },
  nofile: { line: 'Max open files' },
  nproc: { line: 'Max processes' },
  rss: { line: 'Max resident set' },
  rtprio: { line: 'Max realtime priority' },
  rttime: { line: 'Max realtime timeout' },
  sigpending: { line: 'Max pending signals' },
  stack: { line: 'Max stack size' },
};

/** The OCI representation of an unlimited value: the largest unsigned 64-bit integer. */
export const UNLIMITED = 2n ** 64n - 1n;

/** Parses the hard limits in `/proc/self/limits`, keyed by Docker's ulimit names. */
export function parseLimits(text: string): Map<string, bigint> {
  const limits = new Map<string, bigint>();
  for (const [name, { line }] of Object.entries(resources)) {
    const found = text.split('\n').find((row) => row.startsWith(`${line} `));
    const hard = found?.slice(line.length).trim().split(/\s+/)[1];
    if (hard !== undefined) limits.set(name, hard === 'unlimited' ? UNLIMITED : BigInt(hard));
  }
  return limits;
}

/**
 * Returns the maximum value of each container limit. Without CAP_SYS_RESOURCE, a limit cannot exceed the daemon's own.
 * `nofile` can never exceed the kernel's `fs.nr_open`. Limits without an entry have no maximum.
 */
export function limitCeilings(
  daemonLimits: ReadonlyMap<string, bigint>,
  mayRaise: boolean,
  kernelMaxOpenFiles: bigint,
): ReadonlyMap<string, bigint> {
  if (mayRaise) return new Map([['nofile', kernelMaxOpenFiles]]);
  return new Map(
    [...daemonLimits].map(([name, hard]) => [name, minBigInt(hard, name === 'nofile' ? kernelMaxOpenFiles : hard)]),
  );
}

const minBigInt = (a: bigint, b: bigint): bigint => (a < b ? a : b);

interface Ulimit {
  readonly Name?: string;
  readonly Soft?: number | bigint;
  readonly Hard?: number | bigint;
}

/**
 * Converts ulimits (-1 means unlimited) to OCI rlimits, and rejects those above the host's ceilings. The kernel has no
 * unlimited `nofile`, so -1 selects its ceiling.
 */
export function resolveUlimits(ulimits: readonly Ulimit[], ceilings: ReadonlyMap<string, bigint>): OciRlimit[] {
  return ulimits.map(({ Name = '', Soft = 0, Hard = 0 }) => {
    if (resources[Name] === undefined)
      throw embeddedError('container-ulimit-invalid', { name: Name, reason: 'unknown limit name' });
    const ceiling = ceilings.get(Name) ?? UNLIMITED;
    const unlimited = Name === 'nofile' ? ceiling : UNLIMITED;
    const unsigned = (value: number | bigint): bigint => (BigInt(value) < 0n ? unlimited : BigInt(value));
    if (unsigned(Soft) > unsigned(Hard))
      throw embeddedError('container-ulimit-invalid', {
        name: Name,
        reason: `ulimit soft limit must be less than or equal to hard limit: ${Soft} > ${Hard}`,
      });
    if (unsigned(Hard) > ceiling)
      throw embeddedError('container-ulimit-invalid', {
        name: Name,
        reason: `this node allows at most ${ceiling}; lower the limit, or raise ${Name === 'nofile' ? 'fs.nr_open and ' : ''}the daemon's own limit`,
      });
    return { type: `RLIMIT_${Name.toUpperCase()}`, soft: unsigned(Soft), hard: unsigned(Hard) };
  });
}
