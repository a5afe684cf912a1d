/**
 * Proves that UDP packets pass between hosts before the cluster depends on them. A tunnel or a VXLAN device may already
 * have the ports, so the probes are not received with a socket. A temporary nftables chain counts them, after the
 * host's firewalls. A probe is recognized by its payload, because NAT can change its source address.
 */
import { hash } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { type Clock, poll, sleep } from '../../base/index.ts';
import {
  MIN_DATA_PATH_MTU,
  type PortProbe,
  type PortProbeResult,
  type PortProber,
  tunnelPorts,
  WIREGUARD_MISSING,
} from '../../model/index.ts';
import type { RunWithInput } from '../kernel/kernel.ts';
import { isIpv4 } from '../plan/names.ts';
import { DOCTOR_TABLE } from '../plan/rules.ts';

const ROUND_INTERVAL_MS = 200;
/** This also covers a peer that starts its part late. */
const TIMEOUT_MS = 7_000;
/** Rounds after the last acknowledgment, so that one lost packet changes neither the measured MTU nor a peer's result. */
const EXTRA_ROUNDS = 3;
/** A manager runs one probe for each host that is joining. */
const MAX_CONCURRENT_PROBES = 64;
/** A tunnel that was just removed may keep its port for a moment. */
const PORT_RELEASE = { timeoutMs: 1_000, intervalMs: 200 };
/** The MTUs of common links and VPNs, in bytes and in descending order. */
const PACKET_SIZES = [1_500, 1_492, 1_476, 1_460, 1_450, 1_420, 1_400, 1_360, 1_300, 1_280, 1_200, 1_000, 800];
const HEADER_BYTES = { ipv4: 28, ipv6: 48 };

/** A payload starts with these 4 bytes, followed by the 8 bytes of its token. */
const MAGIC = '72756370';
const MIN_PAYLOAD_BYTES = 12;

/** A `hello` tests a port, and a `size` tests the MTU. An `ack` says that all `hello` packets of its receiver have arrived. */
type Packet =
  | { readonly kind: 'hello' | 'ack'; readonly port: number }
  | { readonly kind: 'size'; readonly port: number; readonly bytes: number };

export interface HostPortProberOptions {
  readonly run: RunWithInput;
  readonly clock: Clock;
  /** Returns the slots of the keys that this node has tunnels for, or `undefined` if it has no WireGuard. */
  readonly activeSlots: () => readonly number[] | undefined;
}

export class HostPortProber implements PortProber {
  readonly #options: HostPortProberOptions;
  #running = 0;

  constructor(options: HostPortProberOptions) {
    this.#options = options;
  }

  async requireWireGuard(dataPathPort: number): Promise<void> {
    const { activeSlots, clock, run } = this.#options;
    if (activeSlots() === undefined) throw new Error(WIREGUARD_MISSING);
    for (const [slot, port] of tunnelPorts(dataPathPort).entries()) {
      const isUsable = async () =>
        activeSlots()?.includes(slot) === true || (await run(['ss', '-anuH', `sport = :${port}`], '')).trim() === '';
      if (!(await poll(clock, PORT_RELEASE, isUsable)))
        throw new Error(`another program or a published port uses ${port}/udp there, which WireGuard needs`);
    }
  }

  async probe(probe: PortProbe): Promise<readonly PortProbeResult[]> {
    const { run } = this.#options;
    if (this.#running >= MAX_CONCURRENT_PROBES) throw new Error('it is testing too many other hosts; try again');
    await using cleanup = new AsyncDisposableStack();
    this.#running++;
    cleanup.defer(() => void this.#running--);
    const table = `${DOCTOR_TABLE}_${digest([probe.id, probe.self])}`;
    await run(['nft', '-f', '-'], countingTable(table, probe));
    cleanup.defer(async () => void (await run(['nft', '-f', '-'], `add table ${table}\ndelete table ${table}\n`)));
    return await this.#exchange(table, probe);
  }

  async #exchange(table: string, probe: PortProbe): Promise<readonly PortProbeResult[]> {
    const { clock, run } = this.#options;
    const deadline = clock.now() + TIMEOUT_MS;
    let results: readonly PortProbeResult[] = [];
    let completeRounds = 0;
    while (completeRounds <= EXTRA_ROUNDS && (completeRounds > 0 || clock.now() < deadline)) {
      for (const [index, { address }] of probe.peers.entries()) {
        const hasReceivedAllProbes = results[index]?.blockedPorts.length === 0;
        const packets = packetsOf(probe).filter(({ kind }) => kind !== 'ack' || hasReceivedAllProbes);
        await send(probe, address, packets);
      }
      await sleep(clock, ROUND_INTERVAL_MS);
      results = parseResults(probe, await run(['nft', '-f', '-'], `list table ${table}\n`));
      if (results.every(({ blockedPorts, isAcknowledged }) => isAcknowledged && blockedPorts.length === 0))
        completeRounds++;
    }
    return results;
  }
}

function packetsOf({ transport, dataPathPort }: PortProbe): readonly Packet[] {
  const ports = transport === 'wireguard' ? tunnelPorts(dataPathPort) : [dataPathPort];
  const sizes = transport === 'wireguard' ? PACKET_SIZES : [];
  const [first = 0] = ports;
  return [
    ...ports.map((port): Packet => ({ kind: 'hello', port })),
    ...sizes.map((bytes): Packet => ({ kind: 'size', port: first, bytes })),
    { kind: 'ack', port: first },
  ];
}

/** Returns 8 bytes in hexadecimal. Names and IDs reach nft only in this form. */
function digest(parts: ReadonlyArray<string | number>): string {
  return hash('sha256', JSON.stringify(parts)).slice(0, 16);
}

function tokenOf({ id }: PortProbe, sender: string, packet: Packet): string {
  return digest([id, sender, packet.kind, packet.port, packet.kind === 'size' ? packet.bytes : 0]);
}

/** A packet that cannot be sent, for example because of a firewall, counts as lost. The peer reports it. */
async function send(probe: PortProbe, address: string, packets: readonly Packet[]): Promise<void> {
  await using socket = createSocket(isIpv4(address) ? 'udp4' : 'udp6');
  const failed = new Promise((resolve) => socket.on('error', resolve));
  const headerBytes = isIpv4(address) ? HEADER_BYTES.ipv4 : HEADER_BYTES.ipv6;
  for (const packet of packets) {
    const payload = Buffer.alloc(packet.kind === 'size' ? packet.bytes - headerBytes : MIN_PAYLOAD_BYTES);
    payload.write(MAGIC + tokenOf(probe, probe.self, packet), 'hex');
    await Promise.race([failed, new Promise((resolve) => socket.send(payload, packet.port, address, resolve))]);
  }
}

/**
 * Returns the nftables chains that carry a probe for the VXLAN port past Ruche's own raw chain, under another port.
 * That chain drops the packets of hosts that share no network with this one.
 *
 * @param isProbe The expression that matches only probes.
 */
export function vxlanProbeChains(port: number, isProbe: string): string {
  return `chain hide { type filter hook prerouting priority raw - 10; udp dport ${port} ${isProbe} udp dport set 9; }
  chain restore { type filter hook prerouting priority raw + 10; udp dport 9 ${isProbe} udp dport set ${port}; }`;
}

function countingTable(table: string, probe: PortProbe): string {
  const isProbe = `@th,64,32 0x${MAGIC}`;
  const counters = probe.peers.flatMap(({ name }) =>
    packetsOf(probe).map((packet) => {
      const token = tokenOf(probe, name, packet);
      return `udp dport ${packet.port} @th,96,64 0x${token} counter drop comment "${token}"`;
    }),
  );
  return `table ${table} {
  ${probe.transport === 'vxlan' ? vxlanProbeChains(probe.dataPathPort, isProbe) : ''}
  chain probes {
    ${counters.join('\n    ')}
  }
  chain input { type filter hook input priority 99; meta l4proto udp ${isProbe} jump probes; }
}
`;
}

function parseResults(probe: PortProbe, listing: string): readonly PortProbeResult[] {
  const counted = listing.matchAll(/counter packets [1-9].* comment "(\w+)"/g);
  const tokens = new Set(Array.from(counted, ([, token]) => token));
  return probe.peers.map(({ name }) => {
    const { arrived = [], lost = [] } = Object.groupBy(packetsOf(probe), (packet) =>
      tokens.has(tokenOf(probe, name, packet)) ? 'arrived' : 'lost',
    );
    return {
      blockedPorts: lost.filter(({ kind }) => kind === 'hello').map(({ port }) => port),
      isAcknowledged: arrived.some(({ kind }) => kind === 'ack'),
      mtu: arrived.find((packet) => packet.kind === 'size')?.bytes ?? MIN_DATA_PATH_MTU,
    };
  });
}
