import type { Clock, Instant } from '../../base/index.ts';
import { type Distribution, readDistribution } from '../../os/index.ts';
import type { Finding } from '../findings.ts';
import { type Run, runOnHost } from './inspect.ts';

const FILTER = 'type filter hook prerouting priority 0;';
const EGRESS = 'type filter hook egress device "lo" priority 0;';

/** Optional kernel features, each with its build option and a chain that requires it. */
const REQUIRED_FEATURES: ReadonlyArray<readonly [option: string, family: string, chain: string]> = [
  ['NF_TABLES_INET', 'inet', FILTER],
  ['NF_TABLES_BRIDGE', 'bridge', FILTER],
  ['NETFILTER_EGRESS', 'netdev', EGRESS],
  ['NFT_FWD_NETDEV', 'netdev', `${EGRESS} fwd ip to 127.0.0.1 device "lo";`],
  ['NFT_CT', 'inet', `${FILTER} ct state new;`],
  ['NF_CONNTRACK_MARK', 'inet', `${FILTER} ct mark set 1;`],
  ['NF_CONNTRACK_ZONES', 'inet', `${FILTER} ct original zone set 1;`],
  ['NFT_NAT', 'inet', 'type nat hook prerouting priority 0; dnat ip to 127.0.0.1;'],
  ['NFT_MASQ', 'inet', 'type nat hook postrouting priority 0; masquerade;'],
  ['NFT_FIB_INET', 'inet', `${FILTER} fib daddr type local;`],
  ['NFT_NUMGEN', 'inet', `${FILTER} meta mark set numgen inc mod 2;`],
  ['NFT_HASH', 'inet', `${FILTER} meta mark set jhash ip saddr mod 2;`],
  ['NFT_LIMIT', 'inet', `${FILTER} limit rate 1/second;`],
];

const NO_TPROXY_IMPACT =
  'when one client opens hundreds of connections per second through several nodes, a few are delayed by one second';

const ISOLATED_NFT = ['unshare', '--net', 'nft'];

const probeTable = (family: string, chain: string, name = 'probe') =>
  `table ${family} ${name} { chain probe { ${chain} }; }`;

/** Loads tables in a temporary namespace, because `nft --check` does not verify that rules suit their hook. */
function acceptsTables(run: Run, ...tables: readonly string[]): Promise<boolean> {
  return run([...ISOLATED_NFT, '-f', '-'], `${tables.join('\n')}\n`).then(
    () => true,
    () => false,
  );
}

/** Reports whether the kernel supports `tproxy`. Networks also work without it. */
export function hasTproxy(run: Run): Promise<boolean> {
  return acceptsTables(run, probeTable('inet', `${FILTER} tcp flags syn tproxy ip to ip daddr;`));
}

/**
 * Returns the probes of `checkNftFeatures` as a shell script, for a machine on which Ruche is not installed yet. It prints the options that
 * the kernel lacks, each followed by a space. It prints nothing if nft cannot run.
 */
export function nftFeaturesScript(): string {
  const probes = REQUIRED_FEATURES.map(
    ([option, family, chain]) =>
      `  echo '${probeTable(family, chain)}' | unshare --net nft -f - || printf '${option} '`,
  );
  return ['if unshare --net nft --version >/dev/null; then', ...probes, 'fi'].join('\n');
}

/** Describes a kernel that lacks these options, which are named without `CONFIG_`. */
export function missingNftFeaturesFinding(options: readonly string[], distribution: Distribution): Finding {
  const fix =
    distribution.release === 'ubuntu 22.04'
      ? 'apt-get install linux-generic-hwe-22.04, and reboot'
      : 'boot a distribution kernel of version 5.17 or newer, and use nftables 1.0.1 or newer; if the kernel was just upgraded, reboot, because the old modules may have been removed';
  const detail = `the kernel lacks options that networks require: ${options.map((option) => `CONFIG_${option}`).join(', ')}`;
  return { name: 'netfilter', state: 'missing', detail, fix, isOutdated: true };
}

/**
 * Checks that the kernel supports every kind of nftables rule that networks use, without changing the host's rules.
 * Rejects if it is not run as root or `nft` is missing.
 */
export async function checkNftFeatures(run: Run = runOnHost): Promise<Finding> {
  const name = 'netfilter';
  await run([...ISOLATED_NFT, '--version']);
  const tables = REQUIRED_FEATURES.map(([option, family, chain]) => ({
    option,
    table: probeTable(family, chain, `has_${option}`),
  }));
  const missing: string[] = [];
  // Every daemon runs this check, and one attempt is enough on a suitable kernel.
  if (!(await acceptsTables(run, ...tables.map(({ table }) => table))))
    for (const { option, table } of tables) if (!(await acceptsTables(run, table))) missing.push(option);
  if (missing.length > 0) return missingNftFeaturesFinding(missing, readDistribution());
  if (await hasTproxy(run)) return { name, state: 'ok', detail: 'all required nftables features are supported' };
  return { name, state: 'note', detail: `the kernel lacks CONFIG_NFT_TPROXY; ${NO_TPROXY_IMPACT}` };
}

/**
 * How long a negative result is cached, in milliseconds. The probe may have failed for an unrelated reason, or the
 * module may have been installed since.
 */
export const NEGATIVE_CACHE_MS = 60_000;

export interface TproxyProbeOptions {
  readonly run: Run;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: { readonly warn: (fields: Readonly<Record<string, unknown>>, message: string) => void };
}

/**
 * Returns a cached version of `hasTproxy` to call on every network change. A positive result is cached forever and a
 * negative one temporarily. The first negative result is logged. The function never rejects.
 */
export function tproxyProbe({ run, clock, log }: TproxyProbeOptions): () => Promise<boolean> {
  let result: Promise<boolean> | undefined;
  let expiresAt: Instant = Number.POSITIVE_INFINITY;
  const probe = async (isFirst: boolean): Promise<boolean> => {
    expiresAt = Number.POSITIVE_INFINITY;
    if (await hasTproxy(run)) return true;
    expiresAt = clock.now() + NEGATIVE_CACHE_MS;
    if (isFirst) log.warn({ effect: NO_TPROXY_IMPACT }, 'the kernel rejected a tproxy rule');
    return false;
  };
  return () => {
    if (result === undefined || clock.now() >= expiresAt) result = probe(result === undefined);
    return result;
  };
}
