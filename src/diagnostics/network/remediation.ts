import { LINK_PREFIX, NAME_SERVER } from '../../network/index.ts';

/** Programs that write their rules anew at each start: what `nft` adds to these does not last. One that is locked lets nobody add any. */
export type KnownFirewall = 'ufw' | 'firewalld' | 'locked firewalld';

/** A packet that a rule of others dropped. */
export interface Dropped {
  /** Between nodes, to the name server, from it, or whatever else a task sends. */
  readonly packet: 'of nodes' | 'question' | 'answer' | 'of task';
  /** With its family. */
  readonly table: string;
  readonly chain: string;
  readonly isByPolicy: boolean;
  /** Of firewalld, for one that came in. */
  readonly zone: string | undefined;
}

export const FIREWALLD_TABLE = 'inet firewalld';
const FIREWALLD_SETTINGS = '/etc/firewalld/firewalld.conf';

/** Those that are switched on, by what nft lists of all chains, and of the table of firewalld. */
export function firewallsIn(chains: string, firewalld: string): readonly KnownFirewall[] {
  // Other chains of ufw stay when it is switched off.
  const ufw: readonly KnownFirewall[] = chains.includes('chain ufw-user-input ') ? ['ufw'] : [];
  if (firewalld === '') return ufw;
  return [...ufw, /^\s+flags \S*owner/m.test(firewalld) ? 'locked firewalld' : 'firewalld'];
}

/** The command that lets other nodes in, for good. Without a zone firewalld takes its default. */
export function openingOf(firewall: KnownFirewall, port: number, zone?: string): string {
  if (firewall === 'ufw') return `ufw allow ${port}/udp`;
  const opening = `firewall-cmd ${zone === undefined ? '' : `--zone=${zone} `}--add-port=${port}/udp`;
  return `${opening} && ${opening} --permanent`;
}

/** What lets such packets pass; nothing where a known firewall keeps a task from a program of the machine, as it does everybody. */
export function mendOf(dropped: Dropped, port: number, firewalls: readonly KnownFirewall[]): string | undefined {
  const { packet, table, chain, isByPolicy } = dropped;
  const isUfw = firewalls.includes('ufw') && /^ip6? filter$/.test(table) && (isByPolicy || chain.startsWith('ufw'));
  const isFirewalld = table === FIREWALLD_TABLE;
  if ((isUfw || isFirewalld) && packet === 'of task' && /input|_IN_/i.test(chain)) return undefined;
  if (isUfw) return byUfw(dropped, port);
  // In these two stand rules that refuse on purpose, ahead of all ports.
  if (isFirewalld && packet === 'of nodes' && dropped.zone !== undefined && !/_(?:pre|deny)$/.test(chain))
    return openingOf('firewalld', port, dropped.zone);
  if (isFirewalld && packet !== 'of nodes' && firewalls.includes('locked firewalld'))
    return `sed -i /^NftablesTableOwner=/d ${FIREWALLD_SETTINGS} && echo NftablesTableOwner=no >> ${FIREWALLD_SETTINGS} && firewall-cmd --reload`;
  return byNft(dropped, port);
}

function byUfw({ packet, chain }: Dropped, port: number): string {
  if (/^ufw6?-user-/.test(chain)) return 'find it with `ufw status numbered`, then: ufw delete NUMBER';
  return {
    'of nodes': /output/i.test(chain) ? `ufw allow out ${port}/udp` : openingOf('ufw', port),
    question: `ufw allow in on ${LINK_PREFIX}+ to ${NAME_SERVER}`,
    answer: `ufw allow out from ${NAME_SERVER}`,
    'of task': `ufw route allow in on ${LINK_PREFIX}+`,
  }[packet];
}

function byNft({ packet, table, chain }: Dropped, port: number): string {
  const allowed = {
    'of nodes': [`udp dport ${port}`],
    question: [`iifname "${LINK_PREFIX}*" ip daddr ${NAME_SERVER}`],
    answer: [`ip saddr ${NAME_SERVER}`],
    'of task': [`iifname "${LINK_PREFIX}*"`, `oifname "${LINK_PREFIX}*"`],
  }[packet];
  return allowed.map((packets) => `nft insert rule ${table} ${chain} ${packets} accept`).join('; ');
}
