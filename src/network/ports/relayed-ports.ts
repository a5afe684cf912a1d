import { type Cancel, type Clock, messageOf, sleep } from '../../base/index.ts';
import type { NetworkFact, NodeId } from '../../model/index.ts';
import type { NodeKeeper } from '../netd/supervisor.ts';
import { relayOf } from './backends.ts';

/** A port that a program of the machine keeps is asked for again so long after, ms: the program may have ended. */
const KEPT_PORT_MS = 5_000;
/** After one try that failed, ms. */
const RETRY_MS = 1_000;

export interface RelayedPortsOptions {
  /** Passes connections on, also while no daemon runs. */
  readonly keeper: Pick<NodeKeeper, 'keepPorts' | 'end' | 'close'>;
  /** Where this machine reaches a container; nothing where there is none of the kind. */
  readonly addressOf: (container: string) => Promise<string | undefined>;
  readonly publishAddresses: readonly string[];
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
}

/** The published ports of a node whose kernel can't lead them: a process passes on what comes, and tasks see the node as their client. */
export class RelayedPorts {
  readonly #options: RelayedPortsOptions;
  #facts: ReadonlyMap<string, NetworkFact> = new Map();
  #nodeId = '' as NodeId;
  /** Of containers of this node. */
  #addresses: ReadonlyMap<string, string | undefined> = new Map();
  /** That of an earlier process may be there. */
  #hasKeeper = true;
  #isDue = false;
  #isClosed = false;
  #done: Promise<void> = Promise.resolve();
  #cancelLook: Cancel = () => undefined;
  #kept: readonly string[] = [];
  #onKeptPorts: () => void = () => undefined;

  constructor(options: RelayedPortsOptions) {
    this.#options = options;
  }

  /** Ports such as `tcp/8080` that this node does not publish, for it can't have them. */
  get keptPorts(): readonly string[] {
    return this.#kept;
  }

  /** From now on this one alone hears when they have changed. */
  onKeptPorts(listener: () => void): void {
    this.#onKeptPorts = listener;
  }

  /** The map is live. */
  know(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): void {
    this.#facts = facts;
    this.#nodeId = nodeId;
    this.#isClosed = false;
    this.#keepSoon();
  }

  /** Resolves when connections go by all that was told before this call. */
  known(): Promise<void> {
    return this.#done;
  }

  /** Publishes nothing any more; resolves when all is given up. */
  async leave(): Promise<void> {
    this.know(new Map(), this.#nodeId);
    await this.known();
  }

  /** Ends this process's part; connections are passed on as before. */
  close(): void {
    this.#isClosed = true;
    this.#cancelLook();
    this.#options.keeper.close();
  }

  /** What is told in one turn is done together. */
  #keepSoon(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#done = this.#done.then(() => this.#keep());
  }

  async #keep(): Promise<void> {
    const { clock, log } = this.#options;
    this.#cancelLook();
    this.#isDue = false;
    while (!this.#isClosed) {
      try {
        await this.#keepOnce();
        return;
      } catch (error) {
        log.warn({ error: messageOf(error) }, 'published ports not passed on');
      }
      await sleep(clock, RETRY_MS);
    }
  }

  async #keepOnce(): Promise<void> {
    const { clock, keeper, publishAddresses } = this.#options;
    await this.#findContainers();
    const relay = relayOf(this.#facts.values(), this.#nodeId, ({ Container = '' }) => this.#addresses.get(Container));
    const ports = new Map(Object.entries(relay.ports));
    const wanted = { facts: new Map(), nodeId: this.#nodeId, ports, addresses: publishAddresses, relay };
    const before = this.#kept;
    if (ports.size > 0) this.#kept = await keeper.keepPorts(wanted);
    else if (this.#hasKeeper) {
      await keeper.end();
      this.#kept = [];
    }
    this.#hasKeeper = ports.size > 0;
    if (this.#kept.join() !== before.join()) this.#onKeptPorts();
    if (this.#kept.length > 0) this.#cancelLook = clock.after(KEPT_PORT_MS, () => this.#keepSoon());
  }

  /** Asks for each container once. */
  async #findContainers(): Promise<void> {
    const found = new Map<string, string | undefined>();
    for (const fact of this.#facts.values())
      if (fact.Kind === 'task' && fact.NodeID === this.#nodeId && fact.Container !== undefined) {
        const { Container: id } = fact;
        found.set(id, this.#addresses.get(id) ?? (await this.#options.addressOf(id)));
      }
    this.#addresses = found;
  }
}
