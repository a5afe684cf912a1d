import { isIPv4 } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { formatList } from '../base/index.ts';
import { tunnelPorts } from '../model/index.ts';
import { DOCTOR_TABLE, vxlanProbeChains } from '../network/index.ts';
import type { Machine } from './machine.ts';
import { mapAll } from './wait.ts';

/** Probes are repeated, because packets can be lost. */
const MAX_ROUNDS = 3;
const ROUND_INTERVAL_MS = 1_000;
const PAYLOAD = 'ruch';
const FAILURE = 'the network could not be checked';
const REMOVE_TABLE = `add table ${DOCTOR_TABLE}\ndelete table ${DOCTOR_TABLE}\n`;

export interface Peer {
  readonly machine: Machine;
  readonly address: string;
  /** The TCP port for cluster traffic, if the node is a manager or will become one. */
  readonly managerPort: number | undefined;
}

export interface DataPathSettings {
  /** The cluster's VXLAN port. */
  readonly port: number;
  readonly isEncrypted: boolean;
}

/**
 * Checks that packets from every peer pass the network and the firewall of every other peer. A temporary nftables chain
 * records them, because the ports may already be in use. Without encryption, blocked WireGuard ports cause only a warning.
 *
 * @throws {RucheError} An error that names the ports to open on each machine.
 */
export async function verifyDataPath(all: readonly Peer[], { port, isEncrypted }: DataPathSettings): Promise<void> {
  const peers = all.filter(({ address }) => isIPv4(address));
  for (const peer of all)
    peer.machine.report(
      peers.includes(peer) ? 'checking the data path' : 'warning: only IPv4 data paths can be checked',
    );
  const wireGuard = tunnelPorts(port).map((number) => `${number}/udp`);
  const portsOf = ({ managerPort }: Peer) => [
    ...(managerPort ? [`${managerPort}/tcp`] : []),
    `${port}/udp`,
    ...wireGuard,
  ];
  let blocked = peers.flatMap((to) =>
    peers.filter((from) => from !== to).flatMap((from) => portsOf(to).map((service) => ({ from, to, service }))),
  );
  try {
    await mapAll(peers, (peer) => peer.machine.run('nft -f -', FAILURE, recordingTable(peer, port)));
    for (let round = 0; round < MAX_ROUNDS && blocked.length > 0; round++) {
      if (round > 0) await delay(ROUND_INTERVAL_MS);
      await mapAll(peers, (peer) => {
        const probes = blocked.filter(({ from }) => from === peer).map(({ to, service }) => probe(to.address, service));
        return peer.machine.run(`${probes.join('')}wait`, FAILURE);
      });
      await mapAll(peers, async (peer) => {
        const listing = await peer.machine.run(`nft -n list set ${DOCTOR_TABLE} seen`, FAILURE);
        const seen = new Set(listing.match(/[\d.]+ \. \d+/g));
        blocked = blocked.filter(
          ({ from, to, service }) => to !== peer || !seen.has(`${from.address} . ${Number.parseInt(service, 10)}`),
        );
      });
    }
  } finally {
    await mapAll(peers, ({ machine }) => machine.run('nft -f -', FAILURE, REMOVE_TABLE));
  }
  await mapAll([...Map.groupBy(blocked, ({ to }) => to)], async ([{ machine, address }, paths]) => {
    const services = [...new Set(paths.map(({ service }) => service))];
    const sources = formatList([...new Set(paths.map(({ from }) => from.address))]);
    const advice = `open ${services.join(', ')} from ${sources} to ${address} in the firewalls and security groups`;
    if (isEncrypted || services.some((service) => !wireGuard.includes(service)))
      throw machine.error(`cluster traffic does not arrive; ${advice}`);
    machine.report(`warning: before you use encrypted networks, ${advice}`);
  });
}

/** The input chain runs after the host's firewalls, and before Ruche's NAT chain. */
function recordingTable({ managerPort }: Peer, port: number): string {
  const isProbe = `udp length 12 @th,64,32 0x${Buffer.from(PAYLOAD).toString('hex')}`;
  return `${REMOVE_TABLE}table ${DOCTOR_TABLE} {
  set seen { type ipv4_addr . inet_service; flags dynamic; }
  ${vxlanProbeChains(port, isProbe)}
  chain input {
    type filter hook input priority 99;
    udp dport ${port}-${port + 2} ${isProbe} add @seen { ip saddr . udp dport } drop
    ${managerPort ? `tcp dport ${managerPort} add @seen { ip saddr . tcp dport }` : ''}
  }
}
`;
}

function probe(address: string, service: string): string {
  const [port, protocol] = service.split('/');
  const payload = protocol === 'udp' ? PAYLOAD : '';
  return `timeout 2 bash -c 'printf "${payload}" > /dev/${protocol}/${address}/${port}' &\n`;
}
