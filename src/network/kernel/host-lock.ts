import { closeSync, existsSync, openSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { isRetryable, RucheError } from '../../base/index.ts';
import { readIfExists, replaceFile, tryLock } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import { isOwnNamespace, LINK_PREFIX } from '../plan/names.ts';
import type { RunWithInput } from './kernel.ts';
import { isHostLink } from './ranges.ts';

/**
 * This file is only locked, never read. It exists in every network namespace, only root can open it, and locking it
 * leaves nothing behind.
 */
const LOCK = '/proc/sys/net/ipv4/tcp_fastopen_key';
const FORWARDING = '/proc/sys/net/ipv4/ip_forward';
/** This directory has the IPv6 settings of each link, and those for `all` and `default`. */
const IPV6_SETTINGS = '/proc/sys/net/ipv6/conf';

export interface HostLockOptions {
  readonly run: RunWithInput;
  /** The prefix of this daemon's namespace names. */
  readonly owner: string;
  /**
   * A marker file that exists while IP forwarding is enabled only on Ruche's behalf. It lists the host's links from
   * before forwarding was enabled. Like the sysctl, it does not survive a reboot. Omit it if the daemon never enables
   * forwarding. The marker for IPv6 has the same path followed by `6`.
   */
  readonly markerPath?: string;
  /** Overrides the lock file that all daemons share. */
  readonly lockPath?: string;
  /** Overrides the path of the `ip_forward` sysctl. */
  readonly forwardingPath?: string;
  /** Overrides the directory of the IPv6 sysctls. */
  readonly ipv6SettingsPath?: string;
}

/**
 * An exclusive lock on the host's network namespace. A second daemon would treat this daemon's rules and links as
 * leftovers and remove them. The lock also records whether Ruche enabled IP forwarding, so that the setting can be
 * restored when the node leaves.
 */
export class HostLock {
  readonly #options: HostLockOptions;
  readonly #forwardingPath: string;
  readonly #ipv6SettingsPath: string;
  /** The file descriptor that holds the lock. */
  #lockFd: number | undefined;
  #acquiring: Promise<void> | undefined;
  /** The links between which the host did not forward packets before Ruche enabled forwarding. */
  isolatedLinks: readonly string[] = [];
  /** The same for IPv6. See `recordIpv6Forwarding`. */
  isolatedIpv6Links: readonly string[] = [];

  constructor(options: HostLockOptions) {
    this.#options = options;
    this.#forwardingPath = options.forwardingPath ?? FORWARDING;
    this.#ipv6SettingsPath = options.ipv6SettingsPath ?? IPV6_SETTINGS;
  }

  /** Whether IP forwarding was disabled until this daemon, or a predecessor, needed it. */
  get ownsForwarding(): boolean {
    const { markerPath } = this.#options;
    return markerPath !== undefined && [markerPath, ipv6Marker(markerPath)].some((path) => existsSync(path));
  }

  /** Acquires the lock, which must precede any change. Rejects with `host-network-locked` or `network-setup-failed`. */
  acquire(): Promise<void> {
    this.#acquiring ??= this.#acquire().finally(() => {
      this.#acquiring = undefined;
    });
    return this.#acquiring;
  }

  /** Acquires the lock and returns true, or returns false if another daemon owns the host. */
  async tryAcquire(): Promise<boolean> {
    try {
      await this.acquire();
      return true;
    } catch (error) {
      if (error instanceof RucheError && error.code === 'host-network-locked') return false;
      throw error;
    }
  }

  async #acquire(): Promise<void> {
    if (this.#lockFd !== undefined) return;
    const fd = openSync(this.#options.lockPath ?? LOCK, 'r');
    try {
      if (!tryLock(fd)) throw networkError('host-network-locked');
      await this.#rejectForeignLinks();
      await this.#recordIsolatedLinks();
    } catch (cause) {
      closeSync(fd);
      throw isRetryable(cause) ? cause : networkError('network-setup-failed', { cause });
    }
    this.#lockFd = fd;
  }

  /** Rejects if another daemon has links. Its tasks still need them while that daemon is down. */
  async #rejectForeignLinks(): Promise<void> {
    const { owner, run } = this.#options;
    const links = await run(['ip', '-o', 'link', 'show', 'type', 'veth'], '');
    for (const [, name = '', namespace = ''] of links.matchAll(/^\d+: (\S+) .* link-netns (\S+)/gm))
      if (name.startsWith(LINK_PREFIX) && !isOwnNamespace(owner, namespace))
        throw networkError('host-network-locked', { namespace });
  }

  async #recordIsolatedLinks(): Promise<void> {
    const { markerPath } = this.#options;
    if (markerPath === undefined) return;
    if ((await readFile(this.#forwardingPath, 'latin1')).trim() === '0')
      await replaceFile(markerPath, hostLinks().join('\n'));
    this.isolatedLinks = await readMarker(markerPath);
    this.isolatedIpv6Links = [...(await readIpv6Marker(markerPath)).keys()];
  }

  /** Records the host's links if it does not forward IPv6 yet. Call it with the lock, before forwarding is enabled. */
  async recordIpv6Forwarding(): Promise<void> {
    const { markerPath } = this.#options;
    if (markerPath === undefined || (await readIfExists(this.#ipv6ForwardingPath))?.trim() !== '0') return;
    // Links that are still down count too, because they may depend on router advertisements once they are up.
    const names = await readdir(this.#ipv6SettingsPath);
    const links = await readIpv6Marker(markerPath);
    for (const name of names.filter((candidate) => !['all', 'default'].includes(candidate) && isHostLink(candidate)))
      if (!links.has(name)) links.set(name, (await readIfExists(this.#acceptRaPath(name)))?.trim() ?? '');
    await replaceFile(ipv6Marker(markerPath), [...links].map((entry) => entry.join(' ')).join('\n'));
    this.isolatedIpv6Links = [...links.keys()];
  }

  #acceptRaPath(link: string): string {
    return `${this.#ipv6SettingsPath}/${link}/accept_ra`;
  }

  get #ipv6ForwardingPath(): string {
    return `${this.#ipv6SettingsPath}/all/forwarding`;
  }

  /** Releases the lock for the next daemon. */
  release(): void {
    if (this.#lockFd !== undefined) closeSync(this.#lockFd);
    this.#lockFd = undefined;
  }

  /** Restores the IP forwarding setting. Call this after all networks have been removed. */
  async restoreForwarding(): Promise<void> {
    const { markerPath } = this.#options;
    this.isolatedLinks = [];
    this.isolatedIpv6Links = [];
    if (markerPath === undefined || !this.ownsForwarding) return;
    if (!(await this.#othersNeedForwarding())) {
      if (existsSync(markerPath)) await writeFile(this.#forwardingPath, '0');
      if (existsSync(ipv6Marker(markerPath))) await writeFile(this.#ipv6ForwardingPath, '0');
      for (const [link, acceptRa] of await readIpv6Marker(markerPath))
        if (acceptRa === '1' && existsSync(this.#acceptRaPath(link))) await writeFile(this.#acceptRaPath(link), '1');
    }
    for (const marker of [markerPath, ipv6Marker(markerPath)]) await rm(marker, { force: true });
  }

  /** Docker, VMs and labs have nft tables or bridges, and may rely on forwarding that they found enabled. */
  async #othersNeedForwarding(): Promise<boolean> {
    const { run } = this.#options;
    return (
      (await run(['nft', 'list', 'tables'], '')) + (await run(['ip', '-o', 'link', 'show', 'type', 'bridge'], '')) !==
      ''
    );
  }
}

function ipv6Marker(markerPath: string): string {
  return `${markerPath}6`;
}

/** Returns the links in the IPv6 marker, each with the value that `accept_ra` had before forwarding was enabled. */
async function readIpv6Marker(markerPath: string): Promise<Map<string, string>> {
  const entries = (await readMarker(ipv6Marker(markerPath))).map((line) => line.split(' '));
  return new Map(entries.map(([link = '', acceptRa = '']) => [link, acceptRa]));
}

async function readMarker(path: string): Promise<readonly string[]> {
  return ((await readIfExists(path)) ?? '').split('\n').filter((name) => name !== '');
}

/** Returns the host's links that have addresses, except for loopback and names that are unsafe to pass to nft. */
function hostLinks(): readonly string[] {
  return Object.keys(networkInterfaces()).filter((name) => name !== 'lo' && /^[\w.@-]+$/.test(name));
}
