import { hash } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/index.ts';
import { HEALTH_PATH } from '../../model/index.ts';
import { PROBE } from '../../network/index.ts';
import { readIfExists, readScript } from '../../os/index.ts';
import { paths } from '../configuration.ts';
import type { ZoneOverrides } from '../zone/name-server.ts';
import { DetachedProcess, updateFile } from './detached-process.ts';
import type { Election, HostLinks, Placement, RouteChecks } from './plan.ts';

export interface PlacedElection {
  readonly election: Election;
  readonly placement: Placement;
  readonly host: HostLinks;
}

export interface MonitorStatus {
  /** Whether the health URL fails, because no peer responds. */
  readonly isIsolated: boolean;
  /** Why the traffic may not arrive if this node holds the floating address. */
  readonly holderProblem: string | undefined;
}

/** Runs `ruche-ingress-monitor`. The header of `ingress-monitor.pl` describes its files. */
export class Monitor {
  readonly #directory: string;
  readonly #takeoverCommand: readonly string[];
  readonly #process: DetachedProcess;
  #hasCheckedVersion = false;

  constructor(directory: string, takeoverCommand: readonly string[], clock: Clock) {
    this.#directory = directory;
    this.#takeoverCommand = takeoverCommand;
    this.#process = new DetachedProcess('monitor', directory, clock);
  }

  /** Passes the settings to the monitor, and starts it if that is needed. Without a call for five seconds, it assumes that the daemon is gone. */
  async apply(
    peers: readonly string[],
    placed: PlacedElection | undefined,
    checks: RouteChecks,
    overrides: ZoneOverrides | undefined,
  ): Promise<void> {
    await updateFile(this.#path('settings'), renderSettings(peers, placed, checks, overrides));
    await writeFile(this.#path('heartbeat'), '');
    if (this.#hasCheckedVersion && (await this.#process.isRunning())) return;
    const args = ['-e', readScript('ingress-monitor.pl'), '--', ...this.#takeoverCommand];
    // An earlier daemon may have had another version or another takeover command.
    if (await updateFile(this.#path('monitor.digest'), hash('sha256', JSON.stringify(args)))) await this.stop();
    await rm(this.#path('shutdown'), { force: true });
    this.#hasCheckedVersion = true;
    if (!(await this.#process.isRunning())) await this.#process.start('perl', args);
  }

  async status(): Promise<MonitorStatus> {
    const text = (await readIfExists(this.#path('status'))) ?? '';
    const field = (name: string) => new RegExp(`^${name} (.+)$`, 'm').exec(text)?.[1];
    const mac = field('conflict');
    const conflict = mac && `the machine with the MAC address ${mac} uses it too`;
    return {
      isIsolated: field('health') === 'isolated',
      holderProblem: this.#takeoverProblem(field('takeover')) ?? conflict,
    };
  }

  /** Makes the health URL fail until a daemon starts. Returns false if no monitor runs. */
  async announceShutdown(): Promise<boolean> {
    if (!(await this.#process.isRunning())) return false;
    await updateFile(this.#path('shutdown'), '');
    return true;
  }

  stop(): Promise<void> {
    return this.#process.stop();
  }

  /** The command's output stays on the node, because it may contain credentials. */
  #takeoverProblem(result = 'pending'): string | undefined {
    if (this.#takeoverCommand.length === 0 || result === '0') return undefined;
    if (result === 'pending') return 'the takeover command has not finished yet';
    const failure = result === 'timeout' ? 'timed out' : `exited with code ${result}`;
    return `the takeover command ${failure} and will be repeated: see ${this.#path('takeover.log')} on the node`;
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }
}

function renderSettings(
  peers: readonly string[],
  placed: PlacedElection | undefined,
  checks: RouteChecks,
  overrides: ZoneOverrides | undefined,
): string {
  const settings = {
    proxy_socket: `../${paths.workerSocket}`,
    health_map: paths.health,
    probe_source: PROBE.source,
    probe_port: PROBE.port,
    peers: peers.join(' '),
    routes: checks.routes.map((tasks) => tasks.join(',')).join(' '),
    is_sample: Number(checks.isSample),
    is_starting: Number(checks.isStarting === true),
    task_source: checks.source,
    other_proxies: checks.otherProxies.join(' '),
    health_path: HEALTH_PATH,
    ...(overrides && {
      dns_overrides: overrides.file,
      dns_own: overrides.own.join(' '),
      dns_drained: overrides.drained.join(' '),
    }),
    ...(placed && {
      address: placed.election.address,
      http_port: placed.election.httpPort,
      holder_priority: placed.election.priorities.holder,
      standby_priority: placed.election.priorities.standby,
      device: placed.placement.device,
      gateway: placed.placement.gateway ?? '',
      own_macs: placed.host.addresses.map(({ mac }) => mac).join(' '),
    }),
  };
  return Object.entries(settings)
    .map(([name, value]) => `${name} ${value}\n`)
    .join('');
}
