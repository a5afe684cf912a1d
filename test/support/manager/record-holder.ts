import { AssignmentCache } from '../../../src/agent/index.ts';
import { DirtyTracker } from '../../../src/agent/state/dirty-tracker.ts';
import type { EndpointRecord, NetworkId, NodeId, NodeInNetwork } from '../../../src/model/index.ts';
import { type Assignments, decodeManagerMessage, encodeManagerMessage } from '../../../src/rpc/index.ts';
import { description, type FakeAgent } from './dispatcher.ts';

/** Keeps a node's endpoint records across the sessions of fake agents, in the real agent's cache. */
export class RecordHolder {
  readonly #cache: AssignmentCache;
  /** The number of messages of each session that have been handled. */
  readonly #positions = new Map<FakeAgent, number>();

  constructor(isNetworkInUse: (id: NetworkId) => boolean) {
    this.#cache = new AssignmentCache(new DirtyTracker(), isNetworkInUse);
  }

  open(agent: FakeAgent, nodeId: string): void {
    const appliedFence = this.#cache.fence;
    const applied = appliedFence && { appliedFence, recordDigests: this.#cache.recordDigests() };
    const node = { nodeId: nodeId as NodeId, description, bootId: 'boot' };
    agent.send({ kind: 'openSession', version: 1, ...node, ...applied });
  }

  /** Applies and returns the assignments that have arrived since the last call. They pass through the wire format. */
  receive(agent: FakeAgent): Assignments[] {
    const messages = agent.received.slice(this.#positions.get(agent));
    this.#positions.set(agent, agent.received.length);
    const decoded = messages.map((message) => decodeManagerMessage(encodeManagerMessage(message)));
    const received = decoded.flatMap((message) => (message.kind === 'assignments' ? message.assignments : []));
    for (const assignments of received) this.#cache.apply(assignments);
    return received;
  }

  /** Replaces the first node record without a manager's knowledge. */
  damage(replace: (record: NodeInNetwork) => readonly EndpointRecord[]): void {
    const { fence, tasks, templates } = this.#cache;
    const records = [...this.#cache.endpointRecords.values()];
    const victim = records.find((record) => record.Kind === 'node');
    if (victim === undefined) return;
    const endpointRecords = [...records.filter((record) => record !== victim), ...replace(victim)];
    this.#cache.restore(fence, [...tasks.values()], { templates: [...templates.values()], endpointRecords });
  }

  /** Returns the records, except those of the networks that the node has left and only keeps for its stopping tasks. */
  activeRecords(): ReadonlyMap<string, EndpointRecord> {
    const records = this.#cache.endpointRecords;
    const isActive = ({ Network }: EndpointRecord) => {
      const network = records.get(Network);
      return network?.Kind !== 'network' || network.IsRemoved !== true;
    };
    return new Map([...records].filter(([, record]) => isActive(record)));
  }
}
