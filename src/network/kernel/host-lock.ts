import { closeSync, existsSync, openSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isRetryable, RucheError } from '../../base/index.ts';
import { replaceFile, tryLock } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import { isOwnNamespace, LINK_PREFIX } from '../plan/names.ts';
import type { RunOnText } from './kernel.ts';

/** Locked, never read: each network namespace has this file, nobody but root can open it, and nothing is left behind. */
const LOCK = '/proc/sys/net/ipv4/tcp_fastopen_key';
const FORWARDING = '/proc/sys/net/ipv4/ip_forward';

export interface MachineHoldOptions {
  readonly run: RunOnText;
  /** Begins the names of this daemon's namespaces. */
  readonly owner: string;
  /**
   * A file that is there as long as the machine forwards for us alone, with the links that it had when it did not. It goes with a restart of the
   * machine, as its switches do. Absent for who leaves the switch alone.
   */
  readonly notePath?: string;
  /** Instead of that of all daemons. */
  readonly lockPath?: string;
  /** Instead of the machine's switch. */
  readonly forwardingPath?: string;
}

/**
 * The machine's own namespace, of which networks have rules, links and a switch: a second daemon there would take them for left behind. Who gives
 * up its networks for good leaves the switch as it was.
 */
export class MachineHold {
  readonly #options: MachineHoldOptions;
  readonly #forwardingPath: string;
  /** The descriptor with the lock. */
  #holder: number | undefined;
  #taking: Promise<void> | undefined;
  /** Links between which the machine passed nothing on when it was taken. */
  closedLinks: readonly string[] = [];

  constructor(options: MachineHoldOptions) {
    this.#options = options;
    this.#forwardingPath = options.forwardingPath ?? FORWARDING;
  }

  /** Whether the machine passed nothing on until this daemon, or an earlier one in its place, needed it to. */
  get forwardsForUs(): boolean {
    const { notePath } = this.#options;
    return notePath !== undefined && existsSync(notePath);
  }

  /** To be called before anything is changed. Rejects with `networks-of-another-daemon`, or `network-not-as-planned`. */
  take(): Promise<void> {
    this.#taking ??= this.#take().finally(() => {
      this.#taking = undefined;
    });
    return this.#taking;
  }

  /** Takes it unless another daemon has it. */
  async isOurs(): Promise<boolean> {
    try {
      await this.take();
      return true;
    } catch (error) {
      if (error instanceof RucheError && error.code === 'networks-of-another-daemon') return false;
      throw error;
    }
  }

  async #take(): Promise<void> {
    if (this.#holder !== undefined) return;
    const holder = openSync(this.#options.lockPath ?? LOCK, 'r');
    try {
      if (!(await tryLock(holder))) throw networkError('networks-of-another-daemon');
      await this.#refuseLinksOfOthers();
      await this.#noteClosedLinks();
    } catch (cause) {
      closeSync(holder);
      throw isRetryable(cause) ? cause : networkError('network-not-as-planned', { cause });
    }
    this.#holder = holder;
  }

  /** Tasks of a daemon that is away for a while still need their links. */
  async #refuseLinksOfOthers(): Promise<void> {
    const { owner, run } = this.#options;
    const links = await run(['ip', '-o', 'link', 'show', 'type', 'veth'], '');
    for (const [, name = '', namespace = ''] of links.matchAll(/^\d+: (\S+) .* link-netns (\S+)/gm))
      if (name.startsWith(LINK_PREFIX) && !isOwnNamespace(owner, namespace))
        throw networkError('networks-of-another-daemon', { namespace });
  }

  async #noteClosedLinks(): Promise<void> {
    const { notePath } = this.#options;
    if (notePath === undefined) return;
    if ((await readFile(this.#forwardingPath, 'latin1')).trim() === '0')
      await replaceFile(notePath, linksOfMachine().join('\n'));
    this.closedLinks = (await ifThere(notePath)).split('\n').filter((name) => name !== '');
  }

  /** For the next process. */
  release(): void {
    if (this.#holder !== undefined) closeSync(this.#holder);
    this.#holder = undefined;
  }

  /** To be called when nothing of ours is left. */
  async giveBack(): Promise<void> {
    const { notePath } = this.#options;
    this.closedLinks = [];
    if (notePath === undefined || !this.forwardsForUs) return;
    if (!(await this.#doOthersForward())) await writeFile(this.#forwardingPath, '0');
    await rm(notePath);
  }

  /** Docker, virtual machines and labs have rules or bridges, and found the machine forwarding already. */
  async #doOthersForward(): Promise<boolean> {
    const { run } = this.#options;
    return (
      (await run(['nft', 'list', 'tables'], '')) + (await run(['ip', '-o', 'link', 'show', 'type', 'bridge'], '')) !==
      ''
    );
  }
}

/** Those with addresses but for loopback, as far as their names are such as nft reads. */
function linksOfMachine(): readonly string[] {
  return Object.keys(networkInterfaces()).filter((name) => name !== 'lo' && /^[\w.@-]+$/.test(name));
}

async function ifThere(path: string): Promise<string> {
  try {
    return await readFile(path, 'latin1');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return '';
    throw error;
  }
}
