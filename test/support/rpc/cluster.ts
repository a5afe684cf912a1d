import type { Clock } from '../../../src/base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../../src/model/index.ts';
import { rpcError } from '../../../src/rpc/errors.ts';
import type { Schedule } from '../../../src/rpc/transport/agent/memory-transport.ts';
import type { Judge, ShownCertificate } from '../../../src/rpc/transport/peers/network.ts';
import { Peers, type PeersOptions } from '../../../src/rpc/transport/peers/peers.ts';
import type { RefusalEvent } from '../../../src/rpc/transport/peers/rejection-log.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { MemoryNetwork } from './memory-network.ts';

/** Judges as a manager does whose store has these nodes. */
export function judgeBy(roles: Readonly<Record<string, NodeRole>>): Judge {
  return ({ nodeId, isTrusted, problem }) => {
    if (problem === 'CERT_HAS_EXPIRED' && roles[nodeId] !== undefined) return 'expired';
    return isTrusted
      ? (roles[nodeId] ?? 'removed')
      : rpcError('certificate-refused', { problem: problem ?? 'untrusted' });
  };
}

/** What a node hears besides its calls, for tests to look at. */
export interface Heard {
  readonly refusals: RefusalEvent[];
  readonly failures: unknown[];
}

export function basics(clock: Clock, seed: number, { refusals, failures }: Heard) {
  return {
    clock,
    random: new SeededRandom(seed),
    onRefused: (event: RefusalEvent) => {
      refusals.push(event);
    },
    onFailed: (_method: string, error: unknown) => {
      failures.push(error);
    },
  };
}

/** Nodes of a cluster in memory. Each name is its node's id and address; what is in `roles` is what the store says. */
export function memoryCluster(roles: Record<string, NodeRole>, schedule?: Schedule) {
  const clock = new ManualClock(Date.UTC(2026, 0, 2));
  const network = new MemoryNetwork(schedule);
  const heard: Heard = { refusals: [], failures: [] };
  const soon: Schedule = (run) => {
    Promise.resolve().then(run);
  };
  let seed = 0;
  const certificateOf = (name: string): ShownCertificate => ({
    nodeId: name as NodeId,
    clusterId: 'cluster' as ClusterId,
    role: roles[name] ?? 'worker',
    fingerprint: name,
    validFrom: 0,
    validUntil: Number.MAX_SAFE_INTEGER,
    isSigned: true,
    isTrusted: true,
  });
  const node = (name: string, more: Partial<PeersOptions> = {}): Peers => {
    const certificate = certificateOf(name);
    const peers = new Peers({
      ...basics(clock, ++seed, heard),
      nodeId: certificate.nodeId,
      network: network.of(name, certificate),
      soon,
      judge: judgeBy(roles),
      // Workers do not listen.
      addressOf: (nodeId) => (roles[nodeId] === 'manager' ? nodeId : undefined),
      ...more,
    });
    if (certificate.role === 'manager') network.listen(name, certificate, (arrival) => peers.arrive(arrival));
    return peers;
  };
  const stranger = (address: string): Peers =>
    new Peers({
      ...basics(clock, ++seed, heard),
      network: network.of(address),
      soon,
      judge: () => 'manager',
      addressOf: () => undefined,
    });
  return { ...heard, clock, network, roles, node, stranger, certificateOf };
}
