import { DOCTOR_TABLE, NAME_SERVER, tableName } from '../../network/index.ts';
import { type DroppedPacket, fixForDrop, type KnownFirewall } from './remediation.ts';

/** A rule that Ruche does not manage and that drops swarm traffic. */
export interface BlockingRule {
  /** The family, table and chain, as `nft` prints them. */
  readonly chain: string;
  /** The text of the rule, or `policy drop`. */
  readonly rule: string;
  readonly fix: string;
}

/** Keeps tracing from slowing down a busy node. A sample is enough, because a blocking rule affects all packets. */
const RATE = 'limit rate 50/second';

/** Returns the nft script that traces traffic between nodes, outbound traffic from tasks, and DNS responses. */
export function enableTracingScript(port: number): string {
  return `table ${DOCTOR_TABLE} {
  chain trace_prerouting {
    type filter hook prerouting priority -400;
    udp dport ${port} ${RATE} meta nftrace set 1
    iifname "ruche.*" ${RATE} meta nftrace set 1
  }
  chain trace_output {
    type filter hook output priority -400;
    udp dport ${port} ${RATE} meta nftrace set 1
    ip saddr ${NAME_SERVER} ${RATE} meta nftrace set 1
  }
}
`;
}

export const disableTracingScript = `add table ${DOCTOR_TABLE}\ndelete table ${DOCTOR_TABLE}\n`;

const MANAGED_TABLE = tableName('inet');

/** Matches firewalld's jump to a zone's chain, but not a jump to a policy or to one of the zone's subchains. */
const ZONE_JUMP = /\(verdict (?:jump|goto) filter_IN_(?!policy_)(\S+)(?<!_(?:pre|log|deny|allow|post))\)/;

/** Parses the output of `nft monitor trace` and returns each rule that dropped packets once. */
export function findBlockingRules(
  trace: string,
  port: number,
  firewalls: readonly KnownFirewall[],
): readonly BlockingRule[] {
  const found = new Map<string, BlockingRule>();
  const packets = new Map<string, DroppedPacket['packet']>();
  const zones = new Map<string, string>();
  for (const line of trace.split('\n')) {
    const [, id = '', table = '', chain = '', rest = ''] = /^trace id (\S+) (\S+ \S+) (\S+) (.*)$/.exec(line) ?? [];
    if (rest.startsWith('packet:')) packets.set(id, classifyPacket(rest, port));
    const zone = ZONE_JUMP.exec(rest)?.[1];
    if (zone !== undefined) zones.set(id, zone);
    const rule = /^rule (.*) \(verdict drop\)/.exec(rest)?.[1] ?? /^policy drop/.exec(rest)?.[0];
    if (rule === undefined || table === MANAGED_TABLE) continue;
    const packet = packets.get(id) ?? 'fromTask';
    const isByPolicy = rest.startsWith('policy');
    const fix = fixForDrop({ packet, table, chain, isByPolicy, zone: zones.get(id) }, port, firewalls);
    if (fix === undefined) continue;
    const blocked = { chain: `${table} ${chain}`, rule: rule.replace(/counter packets \d+ bytes \d+ /, ''), fix };
    found.set(JSON.stringify(blocked), blocked);
  }
  return [...found.values()];
}

function classifyPacket(packet: string, port: number): DroppedPacket['packet'] {
  if (packet.includes(`udp dport ${port} `)) return 'interNode';
  if (packet.includes(`ip daddr ${NAME_SERVER} `)) return 'dnsQuery';
  return packet.includes(`ip saddr ${NAME_SERVER} `) ? 'dnsResponse' : 'fromTask';
}
