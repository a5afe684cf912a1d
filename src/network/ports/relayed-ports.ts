import { type Cancel, type Clock, messageOf, sleep } from '../../base/index.ts';
import type { EndpointRecord, NodeId } from '../../model/index.ts';
import type { NetdSupervisor } from '../netd/supervisor.ts';
import { buildRelayConfig } from './backends.ts';

/** How often a conflicting port is retried, because the process that uses it may have exited. */
const CONFLICT_RETRY_MS = 5_000;
/** The delay before a failed reconcile pass is retried. */
const RETRY_MS = 1_000;

export interface RelayedPortsOptions {
  /** netd relays the connections, and continues to do so while the daemon is down. */
  readonly netd: Pick<NetdSupervisor, 'bindPorts' | 'stop' | 'close'>;
  /** Returns the address at which the host reaches a container, or `undefined` if there is none. */
  readonly addressOf: (container: string) => Promise<string | undefined>;
  readonly publishAddresses: readonly string[];
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
}

/** Publishes ports through netd's relay if the kernel cannot forward them. Tasks see the node as their client. */
export class RelayedPorts {
  readonly #options: RelayedPortsOptions;
  #records: ReadonlyMap<string, EndpointRecord> = new Map();
  #nodeId = '' as NodeId;
  /** The addresses of local containers, by container ID. */
  #addresses: ReadonlyMap<string, string | undefined> = new Map();
  /** Initially true, because a netd started by an earlier daemon may still be running. */
  #mayHaveNetd = true;
  #isScheduled = false;
  #isClosed = false;
  #lastPass: Promise<void> = Promise.resolve();
  #cancelRetry: Cancel = () => undefined;
  #conflicts: readonly string[] = [];
  #conflictListener: () => void = () => undefined;

  constructor(options: RelayedPortsOptions) {
    this.#options = options;
  }

  /** The ports, such as `tcp/8080`, that this node cannot publish because it cannot bind them. */
  get portConflicts(): readonly string[] {
    return this.#conflicts;
  }

  /** Sets the listener for changes to the port conflicts. It replaces any previous listener. */
  onPortConflictsChanged(listener: () => void): void {
    this.#conflictListener = listener;
  }

  /** Sets the endpoint records and schedules a pass. The map is not copied, so the pass sees later changes. */
  update(records: ReadonlyMap<string, EndpointRecord>, nodeId: NodeId): void {
    this.#records = records;
    this.#nodeId = nodeId;
    this.#isClosed = false;
    this.#scheduleReconcile();
  }

  /** Resolves when netd has applied all updates made before this call. */
  applied(): Promise<void> {
    return this.#lastPass;
  }

  /** Unpublishes all ports and resolves when they are released. */
  async leave(): Promise<void> {
    this.update(new Map(), this.#nodeId);
    await this.applied();
  }

  /** Stops reconciling and disconnects from netd, which keeps relaying connections. */
  close(): void {
    this.#isClosed = true;
    this.#cancelRetry();
    this.#options.netd.close();
  }

  /** Batches the updates that arrive before the next pass starts. */
  #scheduleReconcile(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#lastPass = this.#lastPass.then(() => this.#reconcileWithRetry());
  }

  async #reconcileWithRetry(): Promise<void> {
    const { clock, log } = this.#options;
    this.#cancelRetry();
    this.#isScheduled = false;
    while (!this.#isClosed) {
      try {
        await this.#reconcile();
        return;
      } catch (error) {
        log.warn({ error: messageOf(error) }, 'failed to configure the relay for published ports');
      }
      await sleep(clock, RETRY_MS);
    }
  }

  async #reconcile(): Promise<void> {
    const { clock, netd, publishAddresses } = this.#options;
    await this.#resolveContainerAddresses();
    const relay = buildRelayConfig(this.#records.values(), this.#nodeId, ({ Container = '' }) =>
      this.#addresses.get(Container),
    );
    const ports = new Map(Object.entries(relay.ports));
    const config = { records: new Map(), nodeId: this.#nodeId, ports, addresses: publishAddresses, relay };
    const before = this.#conflicts;
    if (ports.size > 0) this.#conflicts = await netd.bindPorts(config);
    else if (this.#mayHaveNetd) {
      await netd.stop();
      this.#conflicts = [];
    }
    this.#mayHaveNetd = ports.size > 0;
    if (this.#conflicts.join() !== before.join()) this.#conflictListener();
    if (this.#conflicts.length > 0) this.#cancelRetry = clock.after(CONFLICT_RETRY_MS, () => this.#scheduleReconcile());
  }

  /** Looks up the addresses of local containers. An address that was found is cached. */
  async #resolveContainerAddresses(): Promise<void> {
    const found = new Map<string, string | undefined>();
    for (const record of this.#records.values())
      if (record.Kind === 'task' && record.NodeID === this.#nodeId && record.Container !== undefined) {
        const { Container: id } = record;
        found.set(id, this.#addresses.get(id) ?? (await this.#options.addressOf(id)));
      }
    this.#addresses = found;
  }
}
