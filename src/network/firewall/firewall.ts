import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { RunOnText } from '../kernel/kernel.ts';
import {
  chainsOfOthers,
  guardsMachine,
  isUserChainEmpty,
  ledTo,
  notPassing,
  passing,
  USER_CHAIN,
  unaskedUserChain,
  userChain,
  withoutUserChain,
} from './chains.ts';
import { legacyGuardsMachine, legacyNotPassing, legacyPassing } from './iptables-legacy.ts';

/** Who reloads a firewall takes our rules out of it: so long after, ms, they are back. A look takes 5 ms of a processor for each chain. */
const LOOK_MS = 5_000;

/** Where the iptables of old keep their tables; nft does not see them. */
const LEGACY = '/proc/net/ip_tables_names';

export interface FirewallOptions {
  readonly run: RunOnText;
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
  /** Called when `isThere` has changed. */
  readonly onChange: () => void;
}

/**
 * Has the machine's other firewalls let packets of our networks through that none of their rules is about, and asks the chain of the people who run
 * the machine before a published port lets anybody in.
 */
export class Firewall {
  readonly #options: FirewallOptions;
  #isOpen = false;
  /** An earlier process may have left them. */
  #hasRules = true;
  /** What went wrong at the last look: said once, not every few seconds. */
  #trouble = '';
  #isThere: boolean | undefined;
  #cancelLook: Cancel = () => undefined;
  #opened: Promise<void> = Promise.resolve();
  #last: Promise<void> = Promise.resolve();

  constructor(options: FirewallOptions) {
    this.#options = options;
  }

  /** Whether others judge what the machine itself takes or sends. So it is taken to be before the first look, and stays: firewalls are empty while they are reloaded. */
  get isThere(): boolean {
    return this.#isThere ?? true;
  }

  /** Resolves when packets pass, and sees to it that they go on to. */
  open(): Promise<void> {
    if (!this.#isOpen) {
      this.#isOpen = true;
      this.#hasRules = true;
      this.#opened = this.#last.then(() => this.#look());
      this.#last = this.#opened;
    }
    return this.#opened;
  }

  /** Ends this process's part; the rules stay. */
  close(): void {
    this.#isOpen = false;
    this.#cancelLook();
  }

  /** Takes all rules of ours away; the user's chain stays where there is something in it. */
  async remove(): Promise<void> {
    this.close();
    await this.#last;
    if (!this.#hasRules) return;
    this.#hasRules = false;
    const user = await this.#list(`chain inet ${USER_CHAIN} ${USER_CHAIN}`);
    if (user !== '') await this.#nft(isUserChainEmpty(user) ? withoutUserChain : unaskedUserChain);
    await this.#change(notPassing, legacyNotPassing);
  }

  async #look(): Promise<void> {
    const { clock, log } = this.#options;
    try {
      await this.#nft(userChain);
      await this.#change(passing, legacyPassing);
      this.#trouble = '';
    } catch (error) {
      const trouble = messageOf(error);
      if (trouble !== this.#trouble) log.warn({ error: trouble }, 'another firewall may hold up packets of networks');
      this.#trouble = trouble;
    }
    if (!this.#isOpen) return;
    this.#cancelLook = clock.after(LOOK_MS, () => {
      this.#last = this.#look();
    });
  }

  async #change(linesOf: typeof passing, legacyLinesOf: typeof legacyPassing): Promise<void> {
    const { run } = this.#options;
    const chains = await run(['nft', '-j', 'list', 'chains'], '');
    const change = async (chain: string) => {
      const listing = await this.#list(`chain ${chain}`);
      const led = ledTo(chain, listing);
      await this.#nft(linesOf(chain, listing, led && (await this.#list(`chain ${led}`))));
    };
    const changeLegacy = async () => {
      const listing = await run(['sh', '-s'], `! grep -qs filter ${LEGACY} || iptables-legacy -S\n`);
      this.#note(legacyGuardsMachine(listing));
      const lines = listing === '' ? [] : legacyLinesOf(listing);
      if (lines.length > 0)
        await run(['iptables-legacy-restore', '--noflush'], `*filter\n${lines.join('\n')}\nCOMMIT\n`);
    };
    if (guardsMachine(chains)) this.#note(true);
    // Some programs let nobody else change theirs.
    const changes = await Promise.allSettled([...chainsOfOthers(chains).map(change), changeLegacy()]);
    const failed = changes.find(({ status }) => status === 'rejected');
    if (failed?.status === 'rejected') throw failed.reason;
  }

  /** Empty where it is not there. */
  #list(what: string): Promise<string> {
    return this.#options.run(['sh', '-s'], `nft -a list ${what} 2> /dev/null || :\n`);
  }

  async #nft(lines: readonly string[]): Promise<void> {
    if (lines.length > 0) await this.#options.run(['nft', '-f', '-'], `${lines.join('\n')}\n`);
  }

  #note(isSeen: boolean): void {
    const before = this.isThere;
    this.#isThere ||= isSeen;
    if (this.#isOpen && this.isThere !== before) this.#options.onChange();
  }
}
