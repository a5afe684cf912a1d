import { LINK_PREFIX, NAME_SERVER } from '../../network/index.ts';

/**
 * Firewall managers that rewrite their rules on every start, so rules added with `nft` do not persist. A locked
 * firewalld owns its table and allows no additions at all.
 */
export type KnownFirewall = 'ufw' | 'firewalld' | 'locked firewalld';

/** A packet that was dropped by a rule that Ruche does not manage. */
export interface DroppedPacket {
  /** The kind of traffic: between nodes, a DNS query, a DNS response, or anything else that a task sends. */
  readonly packet: 'interNode' | 'dnsQuery' | 'dnsResponse' | 'fromTask';
  /** The table name, prefixed with its family. */
  readonly table: string;
  readonly chain: string;
  readonly isByPolicy: boolean;
  /** The firewalld zone of an incoming packet. */
  readonly zone: string | undefined;
}

export const FIREWALLD_TABLE = 'inet firewalld';
const FIREWALLD_SETTINGS = '/etc/firewalld/firewalld.conf';

/** Returns the enabled firewall managers, given the nft listings of all chains and of firewalld's table. */
export function parseFirewalls(chains: string, firewalld: string): readonly KnownFirewall[] {
  // ufw leaves its other chains in place when it is disabled.
  const ufw: readonly KnownFirewall[] = chains.includes('chain ufw-user-input ') ? ['ufw'] : [];
  if (firewalld === '') return ufw;
  return [...ufw, /^\s+flags \S*owner/m.test(firewalld) ? 'locked firewalld' : 'firewalld'];
}

/** Returns the command that permanently opens the data path port. Without a zone, firewalld uses its default zone. */
export function openPortCommand(firewall: KnownFirewall, port: number, zone?: string): string {
  if (firewall === 'ufw') return `ufw allow ${port}/udp`;
  const command = `firewall-cmd ${zone === undefined ? '' : `--zone=${zone} `}--add-port=${port}/udp`;
  return `${command} && ${command} --permanent`;
}

/**
 * Returns the command that allows the dropped traffic. Returns `undefined` if ufw or firewalld blocked a task from
 * reaching a service on the host, because that is intended.
 */
export function fixForDrop(
  dropped: DroppedPacket,
  port: number,
  firewalls: readonly KnownFirewall[],
): string | undefined {
  const { packet, table, chain, isByPolicy } = dropped;
  const isUfw = firewalls.includes('ufw') && /^ip6? filter$/.test(table) && (isByPolicy || chain.startsWith('ufw'));
  const isFirewalld = table === FIREWALLD_TABLE;
  if ((isUfw || isFirewalld) && packet === 'fromTask' && /input|_IN_/i.test(chain)) return undefined;
  if (isUfw) return ufwFix(dropped, port);
  // The `_pre` and `_deny` chains hold explicit deny rules, which take precedence over open ports.
  if (isFirewalld && packet === 'interNode' && dropped.zone !== undefined && !/_(?:pre|deny)$/.test(chain))
    return openPortCommand('firewalld', port, dropped.zone);
  if (isFirewalld && packet !== 'interNode' && firewalls.includes('locked firewalld'))
    return `sed -i /^NftablesTableOwner=/d ${FIREWALLD_SETTINGS} && echo NftablesTableOwner=no >> ${FIREWALLD_SETTINGS} && firewall-cmd --reload`;
  return nftFix(dropped, port);
}

function ufwFix({ packet, chain }: DroppedPacket, port: number): string {
  if (/^ufw6?-user-/.test(chain)) return 'find the rule with `ufw status numbered`, then run: ufw delete NUMBER';
  return {
    interNode: /output/i.test(chain) ? `ufw allow out ${port}/udp` : openPortCommand('ufw', port),
    dnsQuery: `ufw allow in on ${LINK_PREFIX}+ to ${NAME_SERVER}`,
    dnsResponse: `ufw allow out from ${NAME_SERVER}`,
    fromTask: `ufw route allow in on ${LINK_PREFIX}+`,
  }[packet];
}

function nftFix({ packet, table, chain }: DroppedPacket, port: number): string {
  const allowed = {
    interNode: [`udp dport ${port}`],
    dnsQuery: [`iifname "${LINK_PREFIX}*" ip daddr ${NAME_SERVER}`],
    dnsResponse: [`ip saddr ${NAME_SERVER}`],
    fromTask: [`iifname "${LINK_PREFIX}*"`, `oifname "${LINK_PREFIX}*"`],
  }[packet];
  return allowed.map((match) => `nft insert rule ${table} ${chain} ${match} accept`).join('; ');
}
