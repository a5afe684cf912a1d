import type { LogMembers, MemberChange } from '../../control/index.ts';
import type { MemberId, MemberStatus, Status } from '../../raft/index.ts';
import { isStalled, type MemberLog, TICK_MS } from '../../replication/index.ts';

/** Who shares the log. They follow the roles of the nodes (`MemberKeeper`): nobody else changes them. */
export class Members {
  readonly #id: MemberId;
  readonly #log: Pick<MemberLog, 'changeMembers' | 'status' | 'transferLeadership'>;

  constructor(id: MemberId, log: Pick<MemberLog, 'changeMembers' | 'status' | 'transferLeadership'>) {
    this.#id = id;
    this.#log = log;
  }

  /** What this member knows of the log and of those who share it. */
  status(): Status {
    return this.#log.status();
  }

  /** Whether this is the only one that has a say: nobody else could tell it anything. */
  isAlone(): boolean {
    const { voters } = this.#log.status().configuration;
    return voters.length === 1 && voters[0] === this.#id;
  }

  /** This member included. That others are reachable only their leader knows: it hears them, and they hold what is committed or soon will. */
  seen(): LogMembers {
    const { voters, learners } = this.#log.status().configuration;
    return { leader: this.#id, voters, learners, reachable: this.#heard((other) => !isStalled(other)) };
  }

  /** The reachable ones, and those whose disks take nothing: they still tell of the nodes that they hold. */
  heard(): ReadonlySet<MemberId> {
    return this.#heard(() => true);
  }

  #heard(counts: (other: MemberStatus) => boolean): ReadonlySet<MemberId> {
    const heard = this.#log.status().others.filter(({ isActive, state }) => isActive && state !== 'snapshot');
    return new Set([this.#id, ...heard.filter(counts).map(({ id }) => id)]);
  }

  /** For how long a manager was not heard, ms, as far as this leader knows. */
  silentMs(id: MemberId): number {
    return (this.#log.status().others.find((other) => other.id === id)?.quietTicks ?? 0) * TICK_MS;
  }

  /** Begins a change, one at a time. Rejects with a `RucheError` where it can't be made now, or would leave too few members that can be reached. */
  change(change: MemberChange): Promise<void> {
    return this.#log.changeMembers([change]);
  }

  /** Rejects with a `RucheError` where nobody can take the lead. */
  handOver(): Promise<void> {
    return this.#log.transferLeadership();
  }
}
