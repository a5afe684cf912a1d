import type { Random } from '../../../src/base/index.ts';
import { type Node, timestamp } from '../../../src/model/index.ts';
import { type Micros, ms, pick, type Timeline } from '../virtual/index.ts';
import type { Host } from './host.ts';
import { versionForJoin } from './versions.ts';
import type { RunningManager } from './world.ts';

/** Time to provision a host, and the delay before retrying a failed join. */
const JOIN_DELAY: Micros = ms(3_000);

/** Time after which a join attempt is abandoned and retried. */
const JOIN_TIMEOUT: Micros = ms(25_000);

export interface RegistrarOptions {
  readonly timeline: Timeline;
  /** Selects the manager to contact. */
  readonly random: Random;
  readonly managers: () => Iterable<RunningManager>;
  readonly onJoined: (host: Host) => void;
}

/** Simulates `swarm join`. It registers a host as a node through a random manager and retries until it succeeds. */
export class Registrar {
  readonly #options: RegistrarOptions;

  constructor(options: RegistrarOptions) {
    this.#options = options;
  }

  /** Schedules a join attempt. The host counts as busy until then. */
  scheduleJoin(host: Host, extraDelay: Micros = 0): void {
    const { timeline } = this.#options;
    host.isJoining = true;
    host.markBusyUntil(timeline.now + JOIN_DELAY + extraDelay);
    timeline.after(JOIN_DELAY + extraDelay, () => this.#attemptJoin(host));
  }

  #attemptJoin(host: Host): void {
    const { timeline, random, managers, onJoined } = this.#options;
    const running = pick(random, [...managers()]);
    if (running === undefined) {
      this.scheduleJoin(host);
      return;
    }
    const { manager, process } = running;
    let isSettled = false;
    const settle = (callback: () => void) => {
      if (isSettled) return;
      isSettled = true;
      callback();
    };
    const retry = () => settle(() => this.scheduleJoin(host));
    const creation = manager.update((view, now) => {
      host.version = versionForJoin(view, host);
      return {
        // An earlier attempt may have been committed without a response, and a client may have changed the node since
        // then.
        preconditions: [{ kind: 'absent', table: 'node', id: host.nodeId }],
        changes: [{ kind: 'put', table: 'node', object: buildNode(host, now), newVersion: true }],
      };
    });
    const joined = () => {
      host.isJoining = false;
      host.managers = [...manager.view().list('node')].flatMap(({ ID, ManagerStatus }) =>
        ManagerStatus === undefined ? [] : { nodeId: ID, address: ManagerStatus.Addr },
      );
      onJoined(host);
    };
    process.receive(creation).then(() => settle(joined), retry);
    timeline.after(JOIN_TIMEOUT, retry);
  }
}

export function buildNode(host: Host, now: number): Node {
  const createdAt = timestamp(now);
  const Role = host.role;
  return {
    ID: host.nodeId,
    Version: { Index: 0 },
    CreatedAt: createdAt,
    UpdatedAt: createdAt,
    Spec: { Role, Availability: 'active' },
    Description: { Hostname: host.name, Internal: { Ruche: host.version } },
    Status: { State: 'unknown', Addr: `${host.name}.sim` },
    Internal: { Revision: 0, Role, Membership: 'accepted' },
  };
}
