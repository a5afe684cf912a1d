import { mkdir } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { type Clock, messageOf, poll, sleep } from '../../base/index.ts';
import {
  type DnsChallenge,
  type FloatingReport,
  quoteCommand,
  ZONE_WITHDRAWAL_MS,
  type ZoneReport,
} from '../../model/index.ts';
import { readRoutes } from '../../os/index.ts';
import { ingressError } from '../errors.ts';
import { NameServer } from '../zone/name-server.ts';
import type { ZonePlan } from '../zone/plan.ts';
import { Keepalived } from './keepalived.ts';
import { Monitor, type PlacedElection } from './monitor.ts';
import { type Election, type FailoverPlan, type HostLinks, placeElection, type RouteChecks } from './plan.ts';

/** The time that load balancers get to notice a shutdown, while the node still serves requests. */
const SHUTDOWN_NOTICE_MS = 10_000;

/** Another node takes over after three advertisements. This is below the time for which managers wait for a node. */
const RELEASE_TIMEOUT_MS = 4_500;
const RELEASE_POLL_MS = 100;

const ISOLATED = `its health URL fails, because no other node responds: run ${quoteCommand({ Kind: 'check-network' })} on it, or remove the nodes that will not return`;

export interface FailoverOptions {
  /** The result of `proxyDirectory`. */
  readonly directory: string;
  /** The program and the arguments that route the floating address to this node. */
  readonly takeoverCommand?: readonly string[];
  readonly clock: Clock;
}

export interface FailoverReport {
  /** Why the health URL fails or cannot be trusted. */
  readonly healthProblem?: string | undefined;
  readonly floating?: FloatingReport | undefined;
  readonly zone?: ZoneReport | undefined;
}

/**
 * Supervises the programs that steer clients away from a broken node: the monitor, keepalived and gdnsd. They work
 * without the daemon. See docs/design/domain-failover.md#the-floating-address.
 */
export class Failover {
  readonly #directory: string;
  readonly #isRouted: boolean;
  readonly #clock: Clock;
  readonly #monitor: Monitor;
  readonly #keepalived: Keepalived;
  readonly #nameServer: NameServer;
  /** Whether the last plan had this node in the answers of a zone. */
  #isInAnswers = false;
  /** The time until which resolvers may have cached this node's addresses, after it was drained. */
  #cachedUntil = Number.NEGATIVE_INFINITY;
  /** The election that keepalived takes part in. */
  #placed: PlacedElection | undefined;
  /** Set while this node should yield the address. */
  #releaseDeadline: number | undefined;
  #report: FailoverReport = {};

  constructor({ directory, takeoverCommand = [], clock }: FailoverOptions) {
    this.#directory = join(directory, 'failover');
    this.#isRouted = takeoverCommand.length > 0;
    this.#clock = clock;
    this.#monitor = new Monitor(this.#directory, takeoverCommand, clock);
    this.#keepalived = new Keepalived(this.#directory, clock);
    this.#nameServer = new NameServer(`${directory}-dns`, this.#directory, clock);
  }

  get report(): FailoverReport {
    return this.#report;
  }

  /** Brings the programs in line with the plan. Failures go into `report`, so this never rejects. */
  async reconcile({ peers, election }: FailoverPlan, checks: RouteChecks, zone: ZonePlan | undefined): Promise<void> {
    if (this.#isInAnswers && zone?.self.IsDrained) this.#cachedUntil = this.#clock.now() + ZONE_WITHDRAWAL_MS;
    this.#isInAnswers = zone?.self.IsDrained === false;
    if (election?.shouldYield) this.#releaseDeadline ??= this.#clock.now() + RELEASE_TIMEOUT_MS;
    else this.#releaseDeadline = undefined;
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      if (election === undefined) await this.#leaveElection();
      const electionProblem = election && (await this.#joinElection(election));
      await this.#nameServer.reconcile(zone);
      await this.#monitor.apply(peers, this.#placed, checks, this.#nameServer.overrides);
      const { isIsolated, holderProblem } = await this.#monitor.status();
      const IsHeld = election !== undefined && hasAddress(election.address);
      const Problem = electionProblem ?? (IsHeld ? holderProblem : undefined);
      this.#report = {
        healthProblem: isIsolated ? ISOLATED : undefined,
        floating: election && { Address: election.address, IsHeld, ...(Problem !== undefined && { Problem }) },
        zone: this.#nameServer.report,
      };
    } catch (error) {
      this.#report = { healthProblem: `its health is not monitored: ${messageOf(error)}` };
    }
  }

  /** Resolves when no new visitors come to a node that has just been drained, if other nodes can take them. */
  async handedOver(): Promise<void> {
    await this.#addressReleased();
    const cachedMs = this.#cachedUntil - this.#clock.now();
    if (cachedMs > 0) await sleep(this.#clock, cachedMs);
  }

  /** Rejects unless this node is a name server. */
  publishChallenge(challenge: DnsChallenge): Promise<void> {
    return this.#nameServer.publish(challenge);
  }

  /** Resolves when this node has given up the floating address after a drain, or no other node has taken it. */
  async #addressReleased(): Promise<void> {
    const address = this.#placed?.election.address;
    if (address === undefined || this.#releaseDeadline === undefined) return;
    const timing = { timeoutMs: this.#releaseDeadline - this.#clock.now(), intervalMs: RELEASE_POLL_MS };
    if (timing.timeoutMs > 0) await poll(this.#clock, timing, async () => !hasAddress(address));
  }

  /** Gives up the floating address, fails the health URL, and waits for load balancers. The daemon must have exited. */
  async prepareForShutdown(): Promise<void> {
    const isAnnounced = await this.#monitor.announceShutdown();
    await this.#keepalived.stop();
    if (isAnnounced) await sleep(this.#clock, SHUTDOWN_NOTICE_MS);
  }

  /** Stops the programs, and removes the floating address from the host. */
  async stop(): Promise<void> {
    await this.#leaveElection();
    await this.#monitor.stop();
    await this.#nameServer.stop();
    await this.#nameServer.removeFiles();
    this.#report = {};
  }

  /** Returns the reason if it fails. A running election then continues, so a mistyped address causes no outage. */
  async #joinElection(election: Election): Promise<string | undefined> {
    const { address } = election;
    try {
      const defaultRoutes = (await readRoutes()).filter(({ cidr }) => cidr === '0.0.0.0/0');
      const host = { addresses: readAddresses(), defaultRoutes };
      const placement = placeElection(election, host, this.#isRouted);
      // keepalived would remove the address when it starts.
      if ((await this.#keepalived.address()) !== address && hasAddress(address))
        throw ingressError('floating-address-unusable', {
          reason: "the node already has it: remove it from the node's network configuration, or choose another",
        });
      await this.#keepalived.apply(address, placement);
      this.#placed = { election, placement, host };
      return undefined;
    } catch (error) {
      // The monitor does not know an earlier daemon's election, so that one must not continue.
      if (this.#placed === undefined && (await this.#keepalived.address()) !== address) await this.#leaveElection();
      return messageOf(error);
    }
  }

  async #leaveElection(): Promise<void> {
    await this.#keepalived.stop();
    this.#placed = undefined;
  }
}

function readAddresses(): HostLinks['addresses'] {
  return Object.entries(networkInterfaces()).flatMap(([label, entries = []]) =>
    entries
      .filter(({ family }) => family === 'IPv4')
      // An address can have a label, such as `eth0:1`.
      .map(({ address, cidr, mac }) => ({
        device: label.replace(/:.*/, ''),
        address,
        prefixLength: Number(cidr?.split('/')[1] ?? 32),
        mac,
      })),
  );
}

function hasAddress(address: string): boolean {
  return readAddresses().some((each) => each.address === address);
}
