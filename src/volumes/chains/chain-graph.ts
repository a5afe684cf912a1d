/** Decides which states of the links in a repository can be restored, and which links have expired. */
import type { BackupSnapshot } from '../../model/index.ts';
import { type Link, type LinkStream, recordIdOf, volumeStateId } from './link-tags.ts';

/** Every state is kept for this many hours, and the first one of each hour for the second number. */
const KEPT_HOURS = { interval: 2, hourly: 48 };

/** The states that some links can restore. A state can have two links, because a full one is added to shorten a chain. */
export class ChainGraph {
  readonly links: readonly Link[];
  /** The last link on the shortest way to each state. A parent comes before its children. */
  readonly #lastLinks = new Map<string, Link>();

  constructor(links: readonly Link[]) {
    this.links = links;
    const children = Map.groupBy(links, ({ parent }) => parent);
    const queue = [...(children.get(undefined) ?? [])];
    for (const link of queue) {
      if (this.#lastLinks.has(link.state)) continue;
      this.#lastLinks.set(link.state, link);
      queue.push(...(children.get(link.state) ?? []).filter((child) => continues(child, link)));
    }
  }

  /** Returns one link for each state that can be restored. */
  get restorable(): Link[] {
    return [...this.#lastLinks.values()];
  }

  canRestore(state: string): boolean {
    return this.#lastLinks.has(state);
  }

  /** Returns the links to receive for a state, starting with a full one. There are none if it cannot be restored. */
  pathTo(state: string): Link[] {
    const path: Link[] = [];
    for (let link = this.#lastLinks.get(state); link !== undefined; link = this.#parentOf(link)) path.push(link);
    return path.reverse();
  }

  #parentOf({ parent }: Link): Link | undefined {
    return parent === undefined ? undefined : this.#lastLinks.get(parent);
  }
}

function continues(child: Link, parent: Link): boolean {
  const recordIds = new Set(parent.streams.map(recordIdOf));
  return child.ClusterID === parent.ClusterID && child.streams.every((stream) => recordIds.has(recordIdOf(stream)));
}

/**
 * Describes each volume of each state that can be restored as a snapshot. Its size is an upper bound: that of the volume
 * at the full link, and all later differences of the group.
 *
 * @param sizeOf Returns the size of a link in bytes.
 */
export function listStates(graph: ChainGraph, sizeOf: (link: Link) => number): BackupSnapshot[] {
  return graph.restorable.flatMap((link) => {
    const [full = link, ...differences] = graph.pathTo(link.state);
    const changedBytes = differences.reduce((sum, each) => sum + sizeOf(each), 0);
    return link.streams.map((stream) => {
      const first = full.streams.find((each) => recordIdOf(each) === recordIdOf(stream));
      return describeState(link, stream, (first?.volumeBytes ?? sizeOf(full)) + changedBytes);
    });
  });
}

/** Returns the newest state of each volume in some links, if that cannot be restored because the graph lacks a link. */
export function listLostStates(graph: ChainGraph, links: readonly Link[]): BackupSnapshot[] {
  const lost = [...newestOfRecords(links).values()].filter(({ link }) => !graph.canRestore(link.state));
  return lost.map(({ link, stream }) => describeState(link, stream, 0));
}

function describeState(link: Link, stream: LinkStream, SizeBytes: number): BackupSnapshot {
  const { Time, ClusterID, NodeID, Hostname } = link;
  const { origin, revision } = stream;
  const Chain = revision === undefined ? {} : { Revision: revision };
  const file = { ID: volumeStateId(link, stream), Path: `/${origin.Volume}.tar`, SizeBytes };
  return { ...origin, ...file, Kind: 'files', Time, ClusterID, NodeID, Hostname, Chain };
}

function newestOfRecords(links: readonly Link[]): Map<string | undefined, { link: Link; stream: LinkStream }> {
  const oldestFirst = links.toSorted((a, b) => a.Time.localeCompare(b.Time));
  return new Map(oldestFirst.flatMap((link) => link.streams.map((stream) => [recordIdOf(stream), { link, stream }])));
}

export interface ChainRetention {
  /** The time of day, in milliseconds since the epoch. */
  readonly now: number;
  readonly hourMs: number;
  /** The states on which the next links may build. */
  readonly neededStates: readonly string[];
  /** The archives in the repository. */
  readonly archives: ReadonlyArray<Pick<BackupSnapshot, 'Time' | 'VolumeIDs'>>;
}

/**
 * Returns the links that no kept state needs. Besides the recent states, each volume keeps its newest one until it has a
 * newer archive, so that a stack which is idle or was removed never falls back to older data.
 *
 * A link whose parent is missing stays for as long as an hourly state would, because a user may put that parent back.
 */
export function findExpiredLinks(graph: ChainGraph, retention: ChainRetention): Link[] {
  const { now, hourMs, neededStates, archives } = retention;
  const hoursOf = ({ Time }: Link) => (now - Date.parse(Time)) / hourMs;
  const recent = graph.restorable.filter((link) => hoursOf(link) <= KEPT_HOURS[link.isHourly ? 'hourly' : 'interval']);

  // A link that a wrong clock has dated in the future must not displace the newest real one.
  const newest = newestOfRecords(graph.restorable.filter((link) => hoursOf(link) >= 0));
  const hasLaterArchive = (recordId: string | undefined, link: Link) =>
    archives.some(({ Time, VolumeIDs }) => VolumeIDs?.[0] === recordId && Time > link.Time && Date.parse(Time) <= now);
  const last = [...newest].flatMap(([recordId, { link }]) => (hasLaterArchive(recordId, link) ? [] : link));

  const keptStates = new Set([...neededStates, ...[...recent, ...last].map(({ state }) => state)]);
  const kept = new Set([...keptStates].flatMap((state) => graph.pathTo(state)));
  const isRecentOrphan = (link: Link) => !graph.canRestore(link.state) && hoursOf(link) <= KEPT_HOURS.hourly;
  return graph.links.filter((link) => !kept.has(link) && !isRecentOrphan(link));
}
