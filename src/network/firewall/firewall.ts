import { readFileSync } from 'node:fs';
import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import { ifExists } from '../../os/index.ts';
import type { RunWithInput } from '../kernel/kernel.ts';
import {
  acceptCommands,
  createUserChain,
  deleteUserChain,
  detachUserChain,
  filtersHostTraffic,
  foreignChains,
  isUserChainEmpty,
  lastJumpTarget,
  removeAcceptCommands,
  USER_CHAIN,
} from './chains.ts';
import {
  type LegacyProgram,
  legacyAcceptCommands,
  legacyFiltersHostTraffic,
  legacyRemoveAcceptCommands,
} from './iptables-legacy.ts';

/** The interval at which Ruche restores rules that a firewall reload removed. A check costs 5 ms of CPU per chain. */
const CHECK_INTERVAL_MS = 5_000;
/** Without a change of any rule, a check runs only this often. The kernel drops notifications when their queue is full. */
const UNCHANGED_CHECK_INTERVAL_MS = 120_000;

/** These files list the iptables-legacy tables, which nft cannot see. */
const LEGACY_TABLES_PATHS = { iptables: '/proc/net/ip_tables_names', ip6tables: '/proc/net/ip6_tables_names' };

/** Reports whether the host has filter rules of iptables-legacy. The kernel does not announce their changes. */
export function hasLegacyRules(): boolean {
  return Object.values(LEGACY_TABLES_PATHS).some((path) => ifExists(() => readFileSync(path))?.includes('filter'));
}

export interface FirewallOptions {
  /** Returns the number of nft transactions so far, or `undefined` if the rules can change unnoticed. */
  readonly countTransactions?: () => number | undefined;
  readonly run: RunWithInput;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  /** Called when `isPresent` has changed. */
  readonly onChange: () => void;
}

/**
 * Makes the host's other firewalls accept traffic of Ruche's networks unless one of their explicit rules matches it.
 * Also sends new connections to published ports through the administrator's `ruche-user` chain.
 */
export class Firewall {
  readonly #options: FirewallOptions;
  #isOpen = false;
  /** Initially true, because an earlier daemon may have left rules. */
  #hasRules = true;
  /** The error of the last check, so that it is logged only once. */
  #loggedError = '';
  #isPresent: boolean | undefined;
  /** The rules need no check while the number of transactions has this value. */
  #verified: { readonly transactions: number; readonly until: number } | undefined;
  #cancelCheck: Cancel = () => undefined;
  #opened: Promise<void> = Promise.resolve();
  #lastCheck: Promise<void> = Promise.resolve();

  constructor(options: FirewallOptions) {
    this.#options = options;
  }

  /**
   * Whether another firewall filters the host's own traffic. True until the first check. Once a firewall has been
   * detected the value stays true, because firewalls are empty during a reload.
   */
  get isPresent(): boolean {
    return this.#isPresent ?? true;
  }

  /** Installs the accept rules and keeps restoring them until `close`. */
  open(): Promise<void> {
    if (!this.#isOpen) {
      this.#isOpen = true;
      this.#hasRules = true;
      this.#opened = this.#lastCheck.then(() => {
        this.#verified = undefined;
        return this.#check();
      });
      this.#lastCheck = this.#opened;
    }
    return this.#opened;
  }

  /** Stops the periodic checks. The rules stay in place. */
  close(): void {
    this.#isOpen = false;
    this.#cancelCheck();
  }

  /** Removes all of Ruche's rules. The user chain is preserved if it has rules. */
  async remove(): Promise<void> {
    this.close();
    await this.#lastCheck;
    if (!this.#hasRules) return;
    this.#hasRules = false;
    const user = await this.#list(`chain inet ${USER_CHAIN} ${USER_CHAIN}`);
    if (user !== '') await this.#nft(isUserChainEmpty(user) ? deleteUserChain : detachUserChain);
    await this.#updateChains(removeAcceptCommands, legacyRemoveAcceptCommands);
  }

  async #check(): Promise<void> {
    const { clock, log } = this.#options;
    try {
      await this.#restoreRules();
      this.#loggedError = '';
    } catch (error) {
      const message = messageOf(error);
      if (message !== this.#loggedError)
        log.warn({ error: message }, 'failed to update the host firewall; it may drop container traffic');
      this.#loggedError = message;
    }
    if (!this.#isOpen) return;
    this.#cancelCheck = clock.after(CHECK_INTERVAL_MS, () => {
      this.#lastCheck = this.#check();
    });
  }

  async #restoreRules(): Promise<void> {
    const now = this.#options.clock.now();
    const transactions = this.#options.countTransactions?.();
    const verified = this.#verified;
    if (verified !== undefined && verified.transactions === transactions && now < verified.until) return;
    this.#verified = undefined;
    await this.#nft(createUserChain);
    await this.#updateChains(acceptCommands, legacyAcceptCommands);
    // The user chain takes exactly one transaction. Any other, even a repair by this check, causes another check.
    if (transactions !== undefined)
      this.#verified = { transactions: transactions + 1, until: now + UNCHANGED_CHECK_INTERVAL_MS };
  }

  async #updateChains(
    buildCommands: typeof acceptCommands,
    buildLegacyCommands: typeof legacyAcceptCommands,
  ): Promise<void> {
    const { run } = this.#options;
    const chains = await run(['nft', '-j', 'list', 'chains'], '');
    const updateChain = async (chain: string) => {
      const listing = await this.#list(`chain ${chain}`);
      const target = lastJumpTarget(chain, listing);
      await this.#nft(buildCommands(chain, listing, target && (await this.#list(`chain ${target}`))));
    };
    const updateLegacy = async (program: LegacyProgram) => {
      const script = `! grep -qs filter ${LEGACY_TABLES_PATHS[program]} || ${program}-legacy -S\n`;
      const listing = await run(['sh', '-s'], script);
      if (program === 'iptables') this.#recordDetection(legacyFiltersHostTraffic(listing));
      const lines = listing === '' ? [] : buildLegacyCommands(listing, program);
      if (lines.length > 0)
        await run([`${program}-legacy-restore`, '--noflush'], `*filter\n${lines.join('\n')}\nCOMMIT\n`);
    };
    if (filtersHostTraffic(chains)) this.#recordDetection(true);
    // Some firewalls lock their tables, which must not prevent updating the other chains.
    const changes = await Promise.allSettled([
      ...foreignChains(chains).map(updateChain),
      updateLegacy('iptables'),
      updateLegacy('ip6tables'),
    ]);
    const failed = changes.find(({ status }) => status === 'rejected');
    if (failed?.status === 'rejected') throw failed.reason;
  }

  /** Returns an empty string if the object does not exist. */
  #list(what: string): Promise<string> {
    return this.#options.run(['sh', '-s'], `nft -a list ${what} 2> /dev/null || :\n`);
  }

  async #nft(lines: readonly string[]): Promise<void> {
    if (lines.length > 0) await this.#options.run(['nft', '-f', '-'], `${lines.join('\n')}\n`);
  }

  #recordDetection(isDetected: boolean): void {
    const before = this.isPresent;
    this.#isPresent ||= isDetected;
    if (this.#isOpen && this.isPresent !== before) this.#options.onChange();
  }
}
