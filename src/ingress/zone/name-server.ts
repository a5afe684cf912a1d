import { networkInterfaces } from 'node:os';
import { type Clock, messageOf } from '../../base/index.ts';
import { type DnsChallenge, unicastAddress, type ZoneReport } from '../../model/index.ts';
import { readRoutes } from '../../os/index.ts';
import { readDelegation, servesZone } from './delegation.ts';
import { Gdnsd } from './gdnsd.ts';
import { listenAddresses, type ZonePlan } from './plan.ts';

const INSPECTION_INTERVAL_MS = 5_000;
const DELEGATION_INTERVAL_MS = 20_000;

/** The results of health checks that the monitor overrides, in the file of gdnsd for that purpose. */
export interface ZoneOverrides {
  readonly file: string;
  /** These follow the monitor's own result, because a host behind NAT often cannot connect to its public address. */
  readonly own: readonly string[];
  readonly drained: readonly string[];
}

type Findings = Pick<ZoneReport, 'IsServing' | 'Unhealthy' | 'Silent'>;

const NO_FINDINGS: Findings = { IsServing: false, Unhealthy: [], Silent: [] };

/** Runs a check in the background, at most once at a time, so that a slow network never delays the proxy. */
class PeriodicCheck<Result> {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  #nextAt = Number.NEGATIVE_INFINITY;
  /** The result of the last run. It is `undefined` if that run has failed. */
  result: Result | undefined;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  runIfDue(check: () => Promise<Result>): void {
    if (this.#clock.now() < this.#nextAt) return;
    this.#nextAt = Number.POSITIVE_INFINITY;
    const finish = (result: Result | undefined) => {
      this.result = result;
      this.#nextAt = this.#clock.now() + this.#intervalMs;
    };
    check().then(finish, () => finish(undefined));
  }
}

/** The checks of one zone. A new zone gets new ones, so that no late result is attributed to it. */
interface ZoneChecks {
  readonly zone: string;
  readonly inspection: PeriodicCheck<Findings>;
  readonly delegation: PeriodicCheck<readonly string[]>;
}

/** Runs gdnsd while this node is a name server, and checks the zone from here. See docs/design/domain-failover.md#the-dns-zone. */
export class NameServer {
  readonly #gdnsd: Gdnsd;
  readonly #clock: Clock;
  #checks: ZoneChecks | undefined;
  /** The addresses that have failed each check in the last inspection. */
  #lastFailures: Omit<Findings, 'IsServing'> = NO_FINDINGS;
  #overrides: ZoneOverrides | undefined;
  #report: ZoneReport | undefined;

  /** See `Gdnsd` for the directories. */
  constructor(directory: string, privateDirectory: string, clock: Clock) {
    this.#gdnsd = new Gdnsd(directory, privateDirectory, clock);
    this.#clock = clock;
  }

  get report(): ZoneReport | undefined {
    return this.#report;
  }

  get overrides(): ZoneOverrides | undefined {
    return this.#overrides;
  }

  /** A failure to start goes into `report`. */
  async reconcile(plan: ZonePlan | undefined): Promise<void> {
    if (plan === undefined || !plan.self.IsNameServer) return this.stop();
    const drained = plan.Nodes.filter(({ IsDrained }) => IsDrained).flatMap(({ Addresses }) => Addresses);
    this.#overrides = { file: this.#gdnsd.overridesFile, own: plan.self.Addresses, drained };
    const Problem = await this.#apply(plan);
    const { inspection, delegation } = this.#checksOf(plan.Name);
    inspection.runIfDue(() => this.#inspect(plan));
    delegation.runIfDue(() => readDelegation(plan.Name));
    this.#report = {
      Name: plan.Name,
      ...(inspection.result ?? NO_FINDINGS),
      ...(delegation.result && { Delegation: delegation.result }),
      ...(Problem !== undefined && { Problem }),
    };
  }

  /** Rejects unless gdnsd runs. */
  publish(challenge: DnsChallenge): Promise<void> {
    return this.#gdnsd.publish(challenge);
  }

  async stop(): Promise<void> {
    this.#checks = undefined;
    this.#lastFailures = NO_FINDINGS;
    this.#overrides = undefined;
    this.#report = undefined;
    await this.#gdnsd.stop();
  }

  /** The monitor must have stopped. */
  removeFiles(): Promise<void> {
    return this.#gdnsd.removeFiles();
  }

  /** Returns the reason if it fails. */
  async #apply(plan: ZonePlan): Promise<string | undefined> {
    try {
      const isRunning = await this.#gdnsd.apply(plan, listenAddresses(plan, await readLocalAddresses()));
      // Each change of the report is a Raft write, so a new attempt does not clear the problem yet.
      return isRunning ? undefined : this.#report?.Problem;
    } catch (error) {
      return messageOf(error);
    }
  }

  #checksOf(zone: string): ZoneChecks {
    if (this.#checks?.zone !== zone)
      this.#checks = {
        zone,
        inspection: new PeriodicCheck(this.#clock, INSPECTION_INTERVAL_MS),
        delegation: new PeriodicCheck(this.#clock, DELEGATION_INTERVAL_MS),
      };
    return this.#checks;
  }

  async #inspect({ Name, Nodes, self }: ZonePlan): Promise<Findings> {
    const unhealthy = await this.#gdnsd.unhealthyAddresses();
    const others = Nodes.filter(({ ID }) => ID !== self.ID);
    const servers = others.filter(({ IsNameServer }) => IsNameServer).flatMap(({ Addresses }) => Addresses);
    const responds = await Promise.all(servers.map((address) => servesZone(address, Name)));
    const previous = this.#lastFailures;
    this.#lastFailures = {
      Unhealthy: others.flatMap(({ Addresses }) => Addresses).filter((address) => unhealthy.includes(address)),
      Silent: servers.filter((_address, index) => !responds[index]),
    };
    // One failure is normal while the other nodes start.
    const repeated = (check: keyof typeof previous) =>
      this.#lastFailures[check].filter((address) => previous[check].includes(address));
    return { IsServing: true, Unhealthy: repeated('Unhealthy'), Silent: repeated('Silent') };
  }
}

async function readLocalAddresses(): Promise<Parameters<typeof listenAddresses>[1]> {
  const uplinks = (await readRoutes()).filter(({ cidr }) => cidr === '0.0.0.0/0').map(({ device }) => device);
  return Object.entries(networkInterfaces()).flatMap(([device, entries = []]) =>
    entries.map(({ address }) => ({ address: unicastAddress(address) ?? address, isUplink: uplinks.includes(device) })),
  );
}
