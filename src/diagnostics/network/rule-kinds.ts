import type { Clock, Instant } from '../../base/index.ts';
import type { Finding } from '../findings.ts';
import { type Run, runHere } from './inspect.ts';

const FILTER = 'type filter hook prerouting priority 0;';
const EGRESS = 'type filter hook egress device "lo" priority 0;';

/** What a kernel may be built without, by the option that builds it: a chain that needs it. */
const KINDS: ReadonlyArray<readonly [option: string, family: string, chain: string]> = [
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

export const WITHOUT_TPROXY =
  'of hundreds of connections a second from one client through several nodes a few wait a second';

const APART = ['unshare', '--net', 'nft'];

/** Tried in a namespace that goes with it: `nft --check` does not ask whether a rule may stand at its hook. */
function takes(run: Run, family: string, chain: string): Promise<boolean> {
  return run([...APART, '-f', '-'], `table ${family} tried { chain tried { ${chain} }; }\n`).then(
    () => true,
    () => false,
  );
}

/** Whether the kernel has `tproxy`, without which networks work all the same. */
export function hasTproxy(run: Run): Promise<boolean> {
  return takes(run, 'inet', `${FILTER} tcp flags syn tproxy ip to ip daddr;`);
}

/** Whether the kernel takes each kind of rule that networks are made of. Needs root and `nft`, and rejects without; changes no rules. */
export async function examineRuleKinds(run: Run = runHere): Promise<Finding> {
  const name = 'netfilter';
  await run([...APART, '--version']);
  const lacking: string[] = [];
  for (const [option, family, chain] of KINDS) if (!(await takes(run, family, chain))) lacking.push(`CONFIG_${option}`);
  if (lacking.length > 0)
    return {
      name,
      state: 'missing',
      detail: `networks need what this kernel lacks: ${lacking.join(', ')}`,
      mend: 'boot a kernel of 5.17 or newer as distributions build it: after an upgrade the modules of the running one may be gone',
    };
  if (await hasTproxy(run)) return { name, state: 'ok', detail: 'takes all rules of networks' };
  return { name, state: 'note', detail: `without CONFIG_NFT_TPROXY: ${WITHOUT_TPROXY}` };
}

/** For how long a no counts, ms: the try may have failed for another reason, and a module may have come since. */
export const NO_HOLDS_MS = 60_000;

export interface TproxyProbeOptions {
  readonly run: Run;
  readonly clock: Pick<Clock, 'now'>;
  readonly log: { readonly warn: (facts: Readonly<Record<string, unknown>>, event: string) => void };
}

/** As `hasTproxy`, for each change of the networks: a yes is kept, a no for a while, and the first one is logged. Never rejects. */
export function tproxyProbe({ run, clock, log }: TproxyProbeOptions): () => Promise<boolean> {
  let answer: Promise<boolean> | undefined;
  let holdsUntil: Instant = Number.POSITIVE_INFINITY;
  const ask = async (isFirst: boolean): Promise<boolean> => {
    holdsUntil = Number.POSITIVE_INFINITY;
    if (await hasTproxy(run)) return true;
    holdsUntil = clock.now() + NO_HOLDS_MS;
    if (isFirst) log.warn({ effect: WITHOUT_TPROXY }, 'the kernel took no tproxy rule');
    return false;
  };
  return () => {
    if (answer === undefined || clock.now() >= holdsUntil) answer = ask(answer === undefined);
    return answer;
  };
}
