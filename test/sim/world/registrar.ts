import type { Random } from '../../../src/base/index.ts';
import { type Node, timestamp } from '../../../src/model/index.ts';
import { type Micros, ms, pick, type Timeline } from '../virtual/index.ts';
import type { Host } from './host.ts';
import { versionOfJoiner } from './versions.ts';
import type { RunningManager } from './world.ts';

/** What it takes to set a machine up, and until one that could not join tries again. */
const JOIN_AFTER: Micros = ms(3_000);

/** A manager that has not answered by now never will. */
const ANSWERED_WITHIN: Micros = ms(25_000);

export interface RegistrarOptions {
  readonly timeline: Timeline;
  /** Which manager is asked. */
  readonly random: Random;
  readonly managers: () => Iterable<RunningManager>;
  readonly onJoined: (host: Host) => void;
}

/** What `swarm join` does: makes machines nodes of the cluster by way of any manager, for as long as it takes. */
export class Registrar {
  readonly #options: RegistrarOptions;

  constructor(options: RegistrarOptions) {
    this.#options = options;
  }

  /** Soon; the machine is not calm until then. */
  admit(host: Host, later: Micros = 0): void {
    const { timeline } = this.#options;
    host.isJoining = true;
    host.disturb(timeline.now + JOIN_AFTER + later);
    timeline.after(JOIN_AFTER + later, () => this.#ask(host));
  }

  #ask(host: Host): void {
    const { timeline, random, managers, onJoined } = this.#options;
    const running = pick(random, [...managers()]);
    if (running === undefined) {
      this.admit(host);
      return;
    }
    const { manager, process } = running;
    let isOver = false;
    const end = (then: () => void) => {
      if (isOver) return;
      isOver = true;
      then();
    };
    const again = () => end(() => this.admit(host));
    const birth = manager.update((view, now) => {
      host.runs = versionOfJoiner(view, host);
      return {
        // An earlier try may have come through unanswered, and people may have changed the node since.
        preconditions: [{ kind: 'absent', table: 'node', id: host.nodeId }],
        changes: [{ kind: 'put', table: 'node', object: nodeOf(host, now), newVersion: true }],
      };
    });
    const joined = () => {
      host.isJoining = false;
      onJoined(host);
    };
    process.receive(birth).then(() => end(joined), again);
    timeline.after(ANSWERED_WITHIN, again);
  }
}

export function nodeOf(host: Host, now: number): Node {
  const at = timestamp(now);
  const Role = host.isManager ? 'manager' : 'worker';
  return {
    ID: host.nodeId,
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
    Spec: { Role, Availability: 'active' },
    Description: { Hostname: host.name, Internal: { Ruche: host.runs } },
    Status: { State: 'unknown', Addr: `${host.name}.sim` },
    Internal: { Revision: 0, Role, Membership: 'accepted' },
  };
}
