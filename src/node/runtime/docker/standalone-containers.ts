import { type Cancel, type Clock, type Instant, messageOf, withTimeoutSignal } from '../../../base/index.ts';
import type { EngineSubnet } from '../../../engine/docker/index.ts';
import { managerError } from '../../../manager/index.ts';
import { equalCanonical, type NetworkId, type TaskId, type TaskInNetwork } from '../../../model/index.ts';
import type { NodeNetworks } from '../../../network/index.ts';
import type { Log } from '../../context.ts';
import { nodeError } from '../../errors.ts';
import type { AttachmentPort } from '../node-engine.ts';

/** The managers tell of a new address within a second; the engine itself gives up after 30. */
const JOIN_TIMEOUT_MS = 15_000;
/** Twice as long as an engine waits for what a container needs: one that is not there by then has ended, or never began. */
const GONE_AFTER_MS = 60_000;
/** Between two looks while something is not as it should be, ms. */
const LOOK_EVERY_MS = 5_000;

/** Of a container's id, as it is in its hostname. */
const SHORT_ID_LENGTH = 12;

/** A container that runs, as its engine tells of it. */
export interface NamedContainer {
  readonly id: string;
  /** What others call it, by each of its addresses. */
  readonly names: ReadonlyMap<string, readonly string[]>;
  /** Whom its node asks for other names, where it was given any. */
  readonly nameServers?: readonly string[] | undefined;
}

export interface HandRunOptions {
  readonly networks: Pick<NodeNetworks, 'joined' | 'handRun'>;
  /** Whom to ask for addresses; absent in no swarm. */
  readonly attachments: () => AttachmentPort | undefined;
  /** Told of an address that is about to have its next container. */
  readonly onTake: (address: string) => void;
  readonly clock: Clock;
  readonly log: Log;
}

interface Given {
  readonly taskId: TaskId;
  readonly addresses: readonly string[];
}

/**
 * The containers of this node that people start by hand on networks of the cluster. Each has an address of the cluster from before it starts until it
 * has left; while it runs, the cluster knows what it is called.
 */
export class HandRunContainers {
  readonly #options: HandRunOptions;
  /** What of both families was given to the endpoint that an engine makes in a network now. It makes one at a time there. */
  readonly #halfAsked = new Map<string, Given>();
  /** Have addresses, and did not run yet. */
  readonly #starting = new Set<TaskId>();
  /** Left, whatever the node is still told. */
  readonly #left = new Set<TaskId>();
  readonly #missingSince = new Map<TaskId, Instant>();
  /** By address; nothing before the engine has told. */
  #running: ReadonlyMap<string, NamedContainer> | undefined;
  #isLooking = false;
  #cancelLook: Cancel = () => undefined;

  constructor(options: HandRunOptions) {
    this.#options = options;
  }

  /** An address in a subnet, with its prefix length; rejects when the cluster has none to give, or a wanted one is somebody's. */
  async takeAddress({ network, subnet }: EngineSubnet, wanted: string | undefined): Promise<string> {
    if (wanted !== undefined) await this.#makeFree(wanted);
    const isOfSubnet = (address: string) => address.includes(':') === subnet.includes(':');
    const before = this.#halfAsked.get(network);
    this.#halfAsked.delete(network);
    const own = before?.addresses.find(isOfSubnet);
    if (before === undefined || own === undefined || !subnet.includes(':')) {
      const given = await this.#attach(network, wanted === undefined ? [] : [wanted]);
      this.#halfAsked.set(network, given);
      return given.addresses.find(isOfSubnet) ?? '';
    }
    if (wanted === undefined || bare(own) === wanted) return own;
    // An engine tells of the second chosen address only now: the first one is kept.
    await this.#detach(before.taskId);
    const others = before.addresses.filter((address) => !isOfSubnet(address)).map(bare);
    const given = await this.#attach(network, [...others, wanted]);
    return given.addresses.find(isOfSubnet) ?? '';
  }

  /** Who ended without a word, as when its engine was killed, has no address any more. */
  async #makeFree(address: string): Promise<void> {
    const task = this.#taskAt(address);
    const isGone = this.#running !== undefined && !this.#running.has(address);
    if (task !== undefined && (this.#starting.has(task.ID) || !isGone)) throw nodeError('address-in-use');
    if (task !== undefined) await this.#detach(task.ID);
    this.#options.onTake(address);
  }

  /** Also one that was never taken. */
  async releaseAddress(address: string): Promise<void> {
    const task = this.#taskAt(address);
    if (task !== undefined) await this.#detach(task.ID);
  }

  /** All that run, whenever that changed. */
  note(containers: Iterable<NamedContainer>): void {
    const running = new Map<string, NamedContainer>();
    for (const one of containers) for (const address of one.names.keys()) running.set(address, one);
    this.#running = running;
    this.look();
  }

  /** Sees to it that the cluster knows those that run, and has back the addresses of those that are gone. */
  look(): void {
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#cancelLook();
    void this.#look().then((isDone) => {
      this.#isLooking = false;
      if (!isDone) this.#cancelLook = this.#options.clock.after(LOOK_EVERY_MS, () => this.look());
    });
  }

  close(): void {
    this.#cancelLook();
    this.#running = undefined;
  }

  #taskAt(address: string): TaskInNetwork | undefined {
    return this.#options.networks
      .handRun()
      .find(({ ID, Addresses }) => !this.#left.has(ID) && Addresses.some((one) => bare(one) === address));
  }

  async #attach(network: string, addresses: readonly string[]): Promise<Given> {
    const { attachments, clock, networks } = this.#options;
    const port = attachments();
    if (port === undefined) throw managerError('network-attach-failed', { why: 'this node is in no swarm' });
    const id = network as NetworkId; // the network was made with it
    const given = await port.attach({ network: id, addresses });
    this.#starting.add(given.taskId);
    try {
      const limit = { timeoutMs: JOIN_TIMEOUT_MS, what: 'joining the network' };
      await withTimeoutSignal(clock, limit, (signal) => networks.joined(given.taskId, [id], signal));
    } catch (error) {
      await this.#detach(given.taskId);
      throw error;
    }
    return given;
  }

  async #detach(taskId: TaskId): Promise<void> {
    this.#starting.delete(taskId);
    await this.#options.attachments()?.detach(taskId);
    this.#left.add(taskId);
  }

  /** Whether all is as it should be. */
  async #look(): Promise<boolean> {
    const { clock, log, networks } = this.#options;
    const tasks = networks.handRun();
    const ids = new Set(tasks.map(({ ID }) => ID));
    for (const id of this.#left) if (!ids.has(id)) this.#left.delete(id);
    for (const id of this.#missingSince.keys()) if (!ids.has(id)) this.#missingSince.delete(id);
    for (const { ID, Addresses } of tasks) if (this.#running?.has(bare(Addresses[0] ?? ''))) this.#starting.delete(ID);
    let isDone = true;
    for (const task of tasks) {
      if (this.#running === undefined || this.#left.has(task.ID)) continue;
      const address = bare(task.Addresses[0] ?? '');
      const container = this.#running.get(address);
      if (container !== undefined && isKnown(task, container, address)) {
        this.#missingSince.delete(task.ID);
        continue;
      }
      isDone = false;
      try {
        if (container !== undefined) await this.#describe(task, container, address);
        else await this.#endIfGone(task, clock.now());
      } catch (error) {
        log.debug({ taskId: task.ID, error: messageOf(error) }, 'container by hand not told to the managers');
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

  async #endIfGone({ ID }: TaskInNetwork, now: Instant): Promise<void> {
    const since = this.#missingSince.get(ID) ?? now;
    this.#missingSince.set(ID, since);
    if (now - since >= GONE_AFTER_MS) await this.#detach(ID);
  }
}

/** Whether the managers know of it what there is to know. */
function isKnown(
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

function bare(address: string): string {
  return address.split('/')[0] ?? '';
}
