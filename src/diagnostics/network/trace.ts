import { DOCTOR_TABLE, NAME_SERVER, tableOf } from '../../network/index.ts';
import { type Dropped, type KnownFirewall, mendOf } from './remediation.ts';

/** A rule of somebody else that drops packets of networks. */
export interface Blocked {
  /** As `nft` names them: family, table and chain. */
  readonly chain: string;
  /** Its text, or `policy drop`. */
  readonly rule: string;
  readonly mend: string;
}

/** Traced a second, so that a busy node is not held up: what is blocked is blocked for all. */
const RATE = 'limit rate 50/second';

/** Has the kernel say what its rules do with packets between nodes, with what tasks send outside, and with the answers to their questions for names. */
export function tracing(port: number): string {
  return `table ${DOCTOR_TABLE} {
  chain arriving {
    type filter hook prerouting priority -400;
    udp dport ${port} ${RATE} meta nftrace set 1
    iifname "ruche.*" ${RATE} meta nftrace set 1
  }
  chain leaving {
    type filter hook output priority -400;
    udp dport ${port} ${RATE} meta nftrace set 1
    ip saddr ${NAME_SERVER} ${RATE} meta nftrace set 1
  }
}
`;
}

export const noTracing = `add table ${DOCTOR_TABLE}\ndelete table ${DOCTOR_TABLE}\n`;

const OUR_TABLE = tableOf('inet');

/** Where firewalld leaves a packet to a zone: not to a policy, nor to one of the zone's parts. */
const TO_ZONE = /\(verdict (?:jump|goto) filter_IN_(?!policy_)(\S+)(?<!_(?:pre|log|deny|allow|post))\)/;

/** Who dropped packets, each once, of all that `nft monitor trace` wrote. */
export function blockedIn(trace: string, port: number, firewalls: readonly KnownFirewall[]): readonly Blocked[] {
  const found = new Map<string, Blocked>();
  const packets = new Map<string, Dropped['packet']>();
  const zones = new Map<string, string>();
  for (const line of trace.split('\n')) {
    const [, id = '', table = '', chain = '', rest = ''] = /^trace id (\S+) (\S+ \S+) (\S+) (.*)$/.exec(line) ?? [];
    if (rest.startsWith('packet:')) packets.set(id, kindOf(rest, port));
    const zone = TO_ZONE.exec(rest)?.[1];
    if (zone !== undefined) zones.set(id, zone);
    const rule = /^rule (.*) \(verdict drop\)/.exec(rest)?.[1] ?? /^policy drop/.exec(rest)?.[0];
    if (rule === undefined || table === OUR_TABLE) continue;
    const packet = packets.get(id) ?? 'of task';
    const isByPolicy = rest.startsWith('policy');
    const mend = mendOf({ packet, table, chain, isByPolicy, zone: zones.get(id) }, port, firewalls);
    if (mend === undefined) continue;
    const blocked = { chain: `${table} ${chain}`, rule: rule.replace(/counter packets \d+ bytes \d+ /, ''), mend };
    found.set(JSON.stringify(blocked), blocked);
  }
  return [...found.values()];
}

function kindOf(packet: string, port: number): Dropped['packet'] {
  if (packet.includes(`udp dport ${port} `)) return 'of nodes';
  if (packet.includes(`ip daddr ${NAME_SERVER} `)) return 'question';
  return packet.includes(`ip saddr ${NAME_SERVER} `) ? 'answer' : 'of task';
}
