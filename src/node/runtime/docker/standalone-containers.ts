import { type Cancel, type Clock, type Instant, type Log, messageOf, withTimeoutSignal } from '../../../base/index.ts';
import type { EngineSubnet } from '../../../engine/docker/index.ts';
import { managerError } from '../../../manager/index.ts';
import { equalCanonical, type NetworkId, type TaskId, type TaskInNetwork } from '../../../model/index.ts';
import { type NodeNetworks, stripPrefixLength } from '../../../network/index.ts';
import { nodeError } from '../../errors.ts';
import type { AttachmentPort } from '../node-engine.ts';

/** The managers normally announce a new address within a second. The engine's own driver timeout is 30 s. */
const JOIN_TIMEOUT_MS = 15_000;
/** Twice the engine's driver timeout. A container that has not been seen running by then will never start. */
const MISSING_TIMEOUT_MS = 60_000;
/** Retry interval while the managers' view differs from the engine's, in milliseconds. */
const RECONCILE_INTERVAL_MS = 5_000;

/** Length of a short container ID, as used in the container's hostname. */
const SHORT_ID_LENGTH = 12;

/** A running container, as reported by the engine. */
export interface NamedContainer {
  readonly id: string;
  /** The container's DNS names, keyed by address. */
  readonly names: ReadonlyMap<string, readonly string[]>;
  /** Upstream servers that the node's DNS server uses for this container, if any are configured. */
  readonly nameServers?: readonly string[] | undefined;
}

export interface StandaloneContainersOptions {
  readonly networks: Pick<NodeNetworks, 'waitForJoin' | 'standaloneEndpoints'>;
  /** Returns the client that requests addresses from the managers, or undefined if the node is not in a swarm. */
  readonly attachments: () => AttachmentPort | undefined;
  /** Called just before an address is assigned to a new container. */
  readonly onAllocate: (address: string) => void;
  readonly clock: Clock;
  readonly log: Log;
}

interface Attachment {
  readonly taskId: TaskId;
  readonly addresses: readonly string[];
}

/**
 * Manages this node's standalone containers on cluster networks. Each container holds a cluster address from before it
 * starts until it disconnects. While it runs, its DNS names are reported to the managers.
 */
export class StandaloneContainers {
  readonly #options: StandaloneContainersOptions;
  /**
   * The latest attachment per network. The engine requests IPv4 and IPv6 addresses separately, and creates only one
   * endpoint at a time in a network.
   */
  readonly #lastAttachment = new Map<string, Attachment>();
  /** Attachments that have addresses but whose containers have not been seen running yet. */
  readonly #starting = new Set<TaskId>();
  /** Attachments that were detached but may still appear in the node's endpoint records. */
  readonly #detached = new Set<TaskId>();
  readonly #missingSince = new Map<TaskId, Instant>();
  /** Running containers by address. Undefined until the engine's first report. */
  #running: ReadonlyMap<string, NamedContainer> | undefined;
  #isReconciling = false;
  /** Whether something has changed since the current pass began. */
  #hasChanged = false;
  #cancelRetry: Cancel = () => undefined;

  constructor(options: StandaloneContainersOptions) {
    this.#options = options;
  }

  /** Allocates an address and returns it with its prefix length. Rejects if it is in use or the subnet is full. */
  async takeAddress({ network, subnet }: EngineSubnet, requested: string | undefined): Promise<string> {
    if (requested !== undefined) await this.#reclaim(requested);
    const isSameFamily = (address: string) => address.includes(':') === subnet.includes(':');
    const previous = this.#lastAttachment.get(network);
    this.#lastAttachment.delete(network);
    const allocated = previous?.addresses.find(isSameFamily);
    if (previous === undefined || allocated === undefined || !subnet.includes(':')) {
      const attachment = await this.#attach(network, requested === undefined ? [] : [requested]);
      this.#lastAttachment.set(network, attachment);
      return attachment.addresses.find(isSameFamily) ?? '';
    }
    if (requested === undefined || stripPrefixLength(allocated) === requested) return allocated;
    // The engine reveals the requested IPv6 address only now. Attach again with both addresses, keeping the first.
    await this.#detach(previous.taskId);
    const others = previous.addresses.filter((address) => !isSameFamily(address)).map(stripPrefixLength);
    const attachment = await this.#attach(network, [...others, requested]);
    return attachment.addresses.find(isSameFamily) ?? '';
  }

  /** Frees an address whose container exited without releasing it. Throws if the address is still in use. */
  async #reclaim(address: string): Promise<void> {
    const task = this.#taskAt(address);
    const hasExited = this.#running !== undefined && !this.#running.has(address);
    if (task !== undefined && (this.#starting.has(task.ID) || !hasExited)) throw nodeError('address-in-use');
    if (task !== undefined) await this.#detach(task.ID);
    this.#options.onAllocate(address);
  }

  /** Releases an address. Does nothing if it was never allocated. */
  async releaseAddress(address: string): Promise<void> {
    const task = this.#taskAt(address);
    if (task !== undefined) await this.#detach(task.ID);
  }

  /** Replaces the set of running containers. Call it after every change. */
  setRunning(containers: Iterable<NamedContainer>): void {
    const running = new Map<string, NamedContainer>();
    for (const container of containers) for (const address of container.names.keys()) running.set(address, container);
    this.#running = running;
    this.reconcile();
  }

  /** Reports running containers to the managers and releases the addresses of exited ones. Retries until done. */
  reconcile(): void {
    this.#hasChanged = this.#isReconciling;
    if (this.#isReconciling) return;
    this.#isReconciling = true;
    this.#cancelRetry();
    void this.#reconcileOnce().then((isDone) => {
      this.#isReconciling = false;
      if (this.#hasChanged) this.reconcile();
      else if (!isDone) this.#cancelRetry = this.#options.clock.after(RECONCILE_INTERVAL_MS, () => this.reconcile());
    });
  }

  close(): void {
    this.#cancelRetry();
    this.#running = undefined;
  }

  #taskAt(address: string): TaskInNetwork | undefined {
    return this.#options.networks
      .standaloneEndpoints()
      .find(
        ({ ID, Addresses }) => !this.#detached.has(ID) && Addresses.some((cidr) => stripPrefixLength(cidr) === address),
      );
  }

  async #attach(network: string, addresses: readonly string[]): Promise<Attachment> {
    const { attachments, clock, networks } = this.#options;
    const port = attachments();
    if (port === undefined) throw managerError('network-attach-failed', { reason: 'this node is not part of a swarm' });
    const id = network as NetworkId; // The engine network was created with this ID as an option.
    const attachment = await port.attach({ network: id, addresses });
    this.#starting.add(attachment.taskId);
    try {
      const limit = { timeoutMs: JOIN_TIMEOUT_MS, what: 'joining the network' };
      await withTimeoutSignal(clock, limit, (signal) => networks.waitForJoin(attachment.taskId, [id], signal));
    } catch (error) {
      await this.#detach(attachment.taskId);
      throw error;
    }
    return attachment;
  }

  async #detach(taskId: TaskId): Promise<void> {
    this.#starting.delete(taskId);
    await this.#options.attachments()?.detach(taskId);
    this.#detached.add(taskId);
  }

  /** Returns true if the managers' view already matched the engine's. */
  async #reconcileOnce(): Promise<boolean> {
    const { clock, log, networks } = this.#options;
    const tasks = networks.standaloneEndpoints();
    const ids = new Set(tasks.map(({ ID }) => ID));
    for (const id of this.#detached) if (!ids.has(id)) this.#detached.delete(id);
    for (const id of this.#missingSince.keys()) if (!ids.has(id)) this.#missingSince.delete(id);
    for (const { ID, Addresses } of tasks)
      if (this.#running?.has(stripPrefixLength(Addresses[0] ?? ''))) this.#starting.delete(ID);
    let isDone = true;
    for (const task of tasks) {
      if (this.#running === undefined || this.#detached.has(task.ID)) continue;
      const address = stripPrefixLength(task.Addresses[0] ?? '');
      const container = this.#running.get(address);
      if (container !== undefined && isUpToDate(task, container, address)) {
        this.#missingSince.delete(task.ID);
        continue;
      }
      isDone = false;
      try {
        if (container !== undefined) await this.#describe(task, container, address);
        else await this.#detachIfMissing(task, clock.now());
      } catch (error) {
        log.debug(
          { taskId: task.ID, error: messageOf(error) },
          'failed to report standalone container to the managers',
        );
      }
    }
    return isDone;
  }

  async #describe({ ID: taskId }: TaskInNetwork, container: NamedContainer, address: string): Promise<void> {
    this.#missingSince.delete(taskId);
    const { id: containerId, names, nameServers } = container;
    const named = { taskId, containerId, names: names.get(address) ?? [] };
    await this.#options.attachments()?.describe({ ...named, ...(nameServers !== undefined && { nameServers }) });
  }

  async #detachIfMissing({ ID, Container }: TaskInNetwork, now: Instant): Promise<void> {
    // The managers know only containers that have run. The engine allocates a new address for each run.
    if (Container !== undefined) return await this.#detach(ID);
    const since = this.#missingSince.get(ID) ?? now;
    this.#missingSince.set(ID, since);
    if (now - since >= MISSING_TIMEOUT_MS) await this.#detach(ID);
  }
}

/** Returns whether the managers have the container's current ID, DNS names and DNS servers. */
function isUpToDate(
  { Container, Names = [], NameServers }: TaskInNetwork,
  { id, names, nameServers }: NamedContainer,
  address: string,
): boolean {
  return (
    Container === id.slice(0, SHORT_ID_LENGTH) &&
    equalCanonical(Names, names.get(address) ?? []) &&
    equalCanonical(NameServers, nameServers)
  );
}
