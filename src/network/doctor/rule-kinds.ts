import type { NetworkFinding } from './examine.ts';
import { type Run, runHere } from './look.ts';

/** What a kernel may be built without, by the option that builds it: a chain that needs it. */
const KINDS: ReadonlyArray<readonly [option: string, family: string, chain: string]> = [
  ['NF_TABLES_BRIDGE', 'bridge', 'type filter hook prerouting priority 0;'],
  ['NETFILTER_EGRESS', 'netdev', 'type filter hook egress device "lo" priority 0;'],
  ['NFT_FWD_NETDEV', 'netdev', 'fwd ip to 127.0.0.1 device "lo";'],
  ['NFT_CT', 'inet', 'ct state new;'],
  ['NF_CONNTRACK_MARK', 'inet', 'ct mark set 1;'],
  ['NF_CONNTRACK_ZONES', 'inet', 'ct original zone set 1;'],
  ['NFT_NAT', 'inet', 'dnat ip to 127.0.0.1;'],
  ['NFT_MASQ', 'inet', 'masquerade;'],
  ['NFT_FIB_INET', 'inet', 'fib daddr type local;'],
  ['NFT_NUMGEN', 'inet', 'meta mark set numgen inc mod 2;'],
  ['NFT_HASH', 'inet', 'meta mark set jhash ip saddr mod 2;'],
  ['NFT_LIMIT', 'inet', 'limit rate 1/second;'],
  ['NFT_TPROXY', 'inet', 'tcp flags syn tproxy ip to ip daddr;'],
];

/** Whether the kernel takes each kind of rule that networks are made of. Needs root and `nft`, and rejects without; changes no rules. */
export async function examineRuleKinds(run: Run = runHere): Promise<NetworkFinding> {
  const name = 'netfilter';
  const check = (family: string, chain: string) =>
    run(['nft', '--check', '-f', '-'], `table ${family} ruche_tried { chain tried { ${chain} }; }\n`);
  await check('inet', '');
  const lacking: string[] = [];
  for (const [option, family, chain] of KINDS) await check(family, chain).catch(() => lacking.push(`CONFIG_${option}`));
  if (lacking.length === 0) return { name, state: 'ok', detail: 'takes all rules of networks' };
  return {
    name,
    state: 'missing',
    detail: `networks need what this kernel lacks: ${lacking.join(', ')}`,
    mend: 'boot a kernel of 5.17 or newer as distributions build it: after an upgrade the modules of the running one may be gone',
  };
}
