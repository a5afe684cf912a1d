import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/index.ts';
import { execOutput, readIfExists, requireProgram } from '../../os/index.ts';
import { DetachedProcess, updateFile } from './detached-process.ts';
import type { Placement } from './plan.ts';

const CONFIGURATION_FILE = 'keepalived.conf';

/** Names the address that keepalived may have added. Ruche never removes any other. */
const ADDRESS_FILE = 'address';

const IP_TIMEOUT_MS = 10_000;

/** Returns the configuration of keepalived. The monitor writes the file `priority`, and it reads `events`. */
export function renderKeepalived(address: string, { device, source, sourceDevice, others }: Placement): string {
  // A packet from a container has passed a router, which has lowered its TTL (RFC 5798, section 5.1.1.3).
  const peers = others.map((other) => `    ${other.address}${other.isOnLink ? ' min_ttl 255' : ''}`);
  // Without a peer, keepalived would use multicast, and disturb routers that have the same ID.
  if (peers.length === 0) peers.push('    127.0.0.1');
  return [
    'global_defs {',
    // The default needs a DNS lookup.
    '  router_id ruche',
    '  vrrp_version 3',
    '  max_auto_priority -1',
    '  vrrp_notify_fifo events',
    // The loser of an election tells the winner, which then claims the traffic again.
    '  vrrp_higher_prio_send_advert true',
    // The monitor repeats the announcements, but only on a node that has peers.
    '  vrrp_garp_master_delay 0',
    '}',
    'track_file monitor {',
    '  file priority',
    '}',
    'vrrp_instance ingress {',
    '  state BACKUP',
    `  interface ${sourceDevice}`,
    `  virtual_router_id ${Number(address.split('.').at(-1)) || 1}`,
    '  priority 1',
    '  advert_int 1',
    `  unicast_src_ip ${source}`,
    '  check_unicast_src',
    '  unicast_peer {',
    ...peers,
    '  }',
    '  virtual_ipaddress {',
    `    ${address}/32 dev ${device}`,
    '  }',
    '  track_file {',
    '    monitor weight 1',
    '  }',
    '}',
    '',
  ].join('\n');
}

/** The keepalived of a node. It shares no file with one that the host runs for other purposes. */
export class Keepalived {
  readonly #directory: string;
  readonly #process: DetachedProcess;

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#process = new DetachedProcess('keepalived', directory, clock);
  }

  /** Returns the address for which keepalived was started, unless it has been stopped. */
  address(): Promise<string | undefined> {
    return readIfExists(this.#path(ADDRESS_FILE));
  }

  /**
   * Starts or reloads keepalived if that is needed. A reload does not move the address.
   *
   * @throws {RucheError} If keepalived is not installed, or keeps exiting.
   */
  async apply(address: string, placement: Placement): Promise<void> {
    const current = await this.address();
    if (current !== undefined && current !== address) await this.stop();
    const hasChanged = await updateFile(this.#path(CONFIGURATION_FILE), renderKeepalived(address, placement));
    if (!(await this.#process.isRunning())) return this.#start(address);
    if (hasChanged) await this.#process.reload();
    await this.#process.limitLog();
  }

  /** Stops keepalived. If it holds the address, it tells the other nodes to take over immediately. */
  async stop(): Promise<void> {
    await this.#process.stop();
    await this.#removeAddress();
  }

  async #start(address: string): Promise<void> {
    await this.#removeAddress();
    const program = await requireProgram('keepalived');
    const [mainPid, vrrpPid] = [this.#path('keepalived.pid'), this.#path('vrrp.pid')];
    for (const path of [mainPid, vrrpPid]) await rm(path, { force: true });
    await updateFile(this.#path(ADDRESS_FILE), address);
    const privileges = ['--no-new-privs', '--bounding-set=-all,+net_admin,+net_raw'];
    const options = ['--vrrp', '--dont-fork', '--log-console', '--no-syslog'];
    const files = [`--use-file=${this.#path(CONFIGURATION_FILE)}`, `--pid=${mainPid}`, `--vrrp_pid=${vrrpPid}`];
    await this.#process.start('setpriv', [...privileges, program, ...options, ...files]);
  }

  /** A keepalived that was killed leaves the address behind. */
  async #removeAddress(): Promise<void> {
    const address = await this.address();
    if (address === undefined) return;
    await execOutput('ip', ['-4', 'address', 'flush', 'to', `${address}/32`], { timeoutMs: IP_TIMEOUT_MS });
    await rm(this.#path(ADDRESS_FILE));
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }
}
