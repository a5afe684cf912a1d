import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { Backoff, type Cancel, type Clock, messageOf, Semaphore, sleep } from '../../base/index.ts';
import type { NetworkFact, NodeId } from '../../model/index.ts';
import { findHelperProcesses, helperProgram, killNow, releaseHelper, waitUntilReady } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import type { Relay } from '../ports/backends.ts';
import { KeeperLink } from './connection.ts';
import { startNetd } from './protocol.ts';

/** Between two starts, ms: one that crashes again and again must not take a processor. */
const PAUSE_MS = 1_000;
/** The backoff after a failed attempt to start or configure netd. */
const RETRY_BACKOFF = { initialMs: PAUSE_MS, maxMs: 30_000 };
/** The kernel reports only the exit of a child, so other processes are polled at this interval. */
const EXIT_POLL_MS = 10;
const MAX_EXIT_POLLS = 500;

/** What a keeper is to go by. */
export interface Wanted {
  /** By their keys. */
  readonly facts: ReadonlyMap<string, NetworkFact>;
  readonly nodeId: NodeId;
  /** Its keys are ports such as `tcp/8080`. */
  readonly ports: ReadonlyMap<string, unknown>;
  /** At which they are published; none: all. */
  readonly addresses: readonly string[];
  /** Whether the machine has a link on which it is asked for names; it has unless told. */
  readonly isLinked?: boolean;
  /** Only where the kernel does not lead them: such a node has no names to answer for either. */
  readonly relay?: Relay | undefined;
}

export interface NodeKeeperOptions {
  /** Of the socket at which the node's keeper listens, whichever daemon started it. */
  readonly path: string;
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
}

/**
 * Sees to it that the node has a keeper, as long as it has networks, and that this is the one that belongs to this daemon: finds that of an
 * earlier daemon, has one of another version succeeded, and begins a new one as soon as one ends by itself.
 */
export class NodeKeeper {
  readonly #options: NodeKeeperOptions;
  readonly #program = helperProgram('netd');
  #wanted: Wanted | undefined;
  #link: KeeperLink | undefined;
  /** What the keeper was told over that link. */
  #told: Pick<Wanted, 'facts' | 'nodeId'> | undefined;
  /** Over which the keeper was told that its address is there. */
  #holding: KeeperLink | undefined;
  #startedAt = Number.NEGATIVE_INFINITY;
  readonly #backoff = new Backoff(RETRY_BACKOFF);
  #cancelRetry: Cancel | undefined;
  readonly #mutex = new Semaphore(1);

  constructor(options: NodeKeeperOptions) {
    this.#options = options;
  }

  /** Whether there may be one, also of an earlier daemon: it was begun and not ended. */
  get isThere(): boolean {
    return existsSync(this.#options.path);
  }

  /**
   * Resolves when the keeper goes by this. Compares all facts with those of before, and tells it those that differ. Where it rejects it is tried
   * again until `close`.
   */
  async keep(wanted: Wanted): Promise<void> {
    this.#wanted = wanted;
    try {
      await this.#mutex.run(() => this.#keep());
      this.#backoff.reset();
    } catch (error) {
      this.#cancelRetry?.();
      const restMs = this.#backoff.next();
      if (this.#wanted !== undefined) this.#cancelRetry = this.#options.clock.after(restMs, () => this.#keepAgain());
      throw error;
    }
  }

  /** As `keep`, but for names only what is known of them: their address may not be there yet. Gives the ports that programs have. */
  keepPorts(wanted: Wanted): Promise<readonly string[]> {
    this.#wanted = wanted;
    return this.#mutex.run(async () => (await this.#tell())?.taken ?? []);
  }

  /** Ends it: the node has no networks any more. */
  end(): Promise<void> {
    this.close();
    return this.#mutex.run(async () => {
      const { clock, path } = this.#options;
      await killNetd(path, clock);
      await rm(path, { force: true });
    });
  }

  /** Leaves it alone, as it is. */
  close(): void {
    this.#wanted = undefined;
    this.#cancelRetry?.();
    const link = this.#link;
    this.#link = undefined;
    link?.close();
  }

  async #keep(): Promise<void> {
    const link = (await this.#tell())?.link;
    if (link === undefined || link === this.#holding || this.#wanted?.relay !== undefined) return;
    if (this.#wanted?.isLinked === false) return;
    await link.ask({ kind: 'hold' });
    this.#holding = link;
  }

  /** Nothing where the daemon has closed meanwhile. */
  async #tell(): Promise<{ readonly link: KeeperLink; readonly taken: readonly string[] } | undefined> {
    this.#link ??= await this.#find();
    const link = this.#link;
    if (this.#wanted === undefined) {
      link.close();
      return undefined;
    }
    const { facts, nodeId, ports, addresses, relay } = this.#wanted;
    // Before it hears of networks a node may not know yet who it is.
    const before = this.#told?.nodeId === nodeId ? this.#told.facts : undefined;
    const changed = [...facts].flatMap(([key, fact]) => (before?.get(key) === fact ? [] : [fact]));
    const gone = [...(before?.keys() ?? [])].filter((key) => !facts.has(key));
    this.#told = { nodeId, facts: new Map(facts) };
    if (before === undefined || changed.length + gone.length > 0)
      await link.ask({ kind: 'know-names', nodeId, isWhole: before === undefined, changed, gone });
    return { link, taken: await link.ask({ kind: 'keep-ports', ports: [...ports.keys()], addresses, relay }) };
  }

  async #find(): Promise<KeeperLink> {
    const found = (await this.#findEarlier()) ?? (await this.#start());
    this.#told = undefined;
    return found;
  }

  /** That of an earlier daemon, or its successor; `undefined` where there is none that can go on. */
  async #findEarlier(): Promise<KeeperLink | undefined> {
    try {
      const earlier = await this.#open();
      if (earlier === undefined || earlier.program === this.#program.id) return earlier;
      await earlier.ask({ kind: 'make-successor', program: this.#program });
      earlier.close();
      return await this.#open();
    } catch (error) {
      this.#options.log.warn({ error: messageOf(error) }, 'keeper of the node is replaced');
      return undefined;
    }
  }

  async #start(): Promise<KeeperLink> {
    const { clock, path } = this.#options;
    const restMs = this.#startedAt + PAUSE_MS - clock.now();
    if (restMs > 0) await sleep(clock, restMs);
    this.#startedAt = clock.now();
    await killNetd(path, clock);
    const child = startNetd(this.#program, path);
    try {
      await waitUntilReady('netd', child);
    } catch (cause) {
      throw networkError('network-keeper-failed', { why: messageOf(cause), cause });
    }
    releaseHelper(child);
    const link = await this.#open();
    if (link === undefined) throw networkError('network-keeper-failed', { why: 'it ended' });
    return link;
  }

  #open(): Promise<KeeperLink | undefined> {
    const { clock, log, path } = this.#options;
    return KeeperLink.open(path, {
      clock,
      onNote: ({ facts, event }) => log.warn(facts, event),
      onEnd: (link) => this.#lose(link),
    });
  }

  /** At once, so that tasks miss it for no longer than it takes to start another. */
  #lose(link: KeeperLink): void {
    if (link !== this.#link) return;
    this.#link = undefined;
    if (this.#wanted === undefined) return;
    this.#options.log.warn({}, 'keeper of the node ended');
    this.#keepAgain();
  }

  #keepAgain(): void {
    if (this.#wanted === undefined) return;
    const { log } = this.#options;
    this.keep(this.#wanted).catch((error: unknown) => log.warn({ error: messageOf(error) }, 'keeper of the node'));
  }
}

/** Kills every netd for the socket `path`, even one that hangs or whose socket was removed. Resolves when its ports are free. */
async function killNetd(path: string, clock: Clock): Promise<void> {
  for (let polls = 0; ; polls++) {
    const pids = await findHelperProcesses('netd', path);
    if (pids[0] === undefined) return;
    if (polls === MAX_EXIT_POLLS) throw networkError('network-keeper-stays', { pid: pids[0] });
    for (const pid of pids) killNow(pid);
    await sleep(clock, EXIT_POLL_MS);
  }
}
