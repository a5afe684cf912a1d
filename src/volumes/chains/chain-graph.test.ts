import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { advanceTip, chooseParents, needsRenewal, renewTip } from '../../control/data/chains/index.ts';
import type { ChainTip, NodeId } from '../../model/index.ts';
import { parseSnapshot } from '../backups/snapshot-tags.ts';
import { ChainGraph, findExpiredLinks, listLostStates, listStates } from './chain-graph.ts';
import { type Link, linkTags, parseLink } from './link-tags.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const RECORD = 'r'.repeat(25);
const source = { NodeID: 'node' as NodeId, Epoch: 0, Volumes: [{ RecordID: RECORD, Name: 'data', Generation: 1 }] };
const stateId = (timeMs: number) => timeMs.toString(16).padStart(16, '0');

function linkAt(timeMs: number, parent: string | undefined, isHourly: boolean): Link {
  const origin = { Volume: 'data', VolumeIDs: [RECORD] };
  const streams = [{ snapshotId: `s${timeMs}`, origin, revision: 1, volumeBytes: undefined }];
  const place = { ClusterID: 'cluster', NodeID: 'node', Hostname: 'host', Time: new Date(timeMs).toISOString() };
  return { ID: `${timeMs} ${parent}`, ...place, state: stateId(timeMs), parent, isHourly, streams };
}

/** Takes the decisions of the leader's jobs, with a repository in memory. */
class History {
  links: Link[] = [];
  tip: ChainTip | undefined;
  now = 0;

  write(afterMs: number, sizeBytes = 1, parentChoice = 0): void {
    this.now += afterMs;
    const state = { ID: stateId(this.now), TimeMs: this.now, SnapshotIDs: [] };
    const parent = this.tip && chooseParents(this.tip, this.now, HOUR_MS)[parentChoice];
    const kind = parent?.kind ?? 'full';
    this.links.push(linkAt(this.now, parent?.state.ID, kind !== 'interval'));
    this.tip = advanceTip(this.tip, source, { kind, state, sizeBytes: kind === 'full' ? 1_000 : sizeBytes });
    if (this.tip === undefined || !needsRenewal(this.tip, HOUR_MS)) return;
    this.links.push(linkAt(this.tip.Hourly.TimeMs, undefined, true));
    this.tip = renewTip(this.tip, { kind: 'full', state: this.tip.Hourly, sizeBytes: 1_000 });
  }

  expire(archives: Parameters<typeof findExpiredLinks>[1]['archives'] = []): void {
    const neededStates = this.tip === undefined ? [] : [this.tip.Hourly.ID, this.tip.Newest.ID];
    const expired = findExpiredLinks(this.graph, { now: this.now, hourMs: HOUR_MS, neededStates, archives });
    this.links = this.links.filter((link) => !expired.includes(link));
  }

  get graph(): ChainGraph {
    return new ChainGraph(this.links);
  }
}

const steps = fc.array(
  fc.record({
    afterMs: fc.oneof(fc.constant(MINUTE_MS), fc.integer({ min: 10_000, max: 30 * HOUR_MS })),
    sizeBytes: fc.integer({ min: 1, max: 600 }),
    // The node can have lost one parent, or both.
    parentChoice: fc.constantFrom(0, 0, 0, 0, 0, 1, 2),
    expires: fc.boolean(),
  }),
  { minLength: 1, maxLength: 60, size: 'max' },
);

test('an expiry keeps each recent state, and every link that a kept state needs', () => {
  const property = fc.property(steps, (all) => {
    const history = new History();
    const written: Link[] = [];
    for (const { afterMs, sizeBytes, parentChoice, expires } of all) {
      history.write(afterMs, sizeBytes, parentChoice);
      written.push(...history.links.filter(({ state }) => state === stateId(history.now)));
      if (expires) history.expire();
    }
    const { graph, now } = history;
    const isRecent = ({ Time, isHourly }: Link) => now - Date.parse(Time) <= (isHourly ? 48 : 2) * HOUR_MS;
    expect([...written.filter(isRecent), ...graph.links].filter(({ state }) => !graph.canRestore(state))).toEqual([]);
  });
  fc.assert(property, { seed: 1, numRuns: 100 });
});

test('lists no state that builds on a missing link, and names the newest one as lost', () => {
  const property = fc.property(steps, fc.nat(), (all, choice) => {
    const history = new History();
    for (const { afterMs, sizeBytes } of all) history.write(afterMs, sizeBytes);
    const links = history.links.toSpliced(choice % history.links.length, 1);
    const isComplete = (link: Link): boolean =>
      link.parent === undefined || links.some((other) => other.state === link.parent && isComplete(other));
    const graph = new ChainGraph(links);
    const listed = listStates(graph, () => 1).map(({ Time }) => Time);
    expect(listed.sort()).toEqual([...new Set(links.filter(isComplete).map(({ Time }) => Time))].sort());
    const newest = links.map(({ Time }) => Time).sort();
    const lost = newest.slice(-1).filter((time) => !listed.includes(time));
    expect(listLostStates(graph, links).map(({ Time }) => Time)).toEqual(lost);
  });
  fc.assert(property, { seed: 1, numRuns: 50 });
});

test.each([1_500, 6_000])('keeps a bounded number of links, and short ways, after %i intervals', (intervals) => {
  const history = new History();
  for (let count = 1; count <= intervals; count++) {
    history.write(MINUTE_MS);
    if (count % 60 === 0) history.expire();
  }
  const { graph } = history;
  // Two hours with the start of the older one, two days with the start of the oldest chain, and a full link for each day.
  expect(graph.links.length).toBeLessThanOrEqual(180 + 72 + 3);
  expect(Math.max(...graph.restorable.map(({ state }) => graph.pathTo(state).length))).toBeLessThanOrEqual(83);
});

test('starts an hour early when its links would take a restore more than a GiB', () => {
  const history = new History();
  for (let count = 0; count < 6; count++) history.write(MINUTE_MS, 400 * 2 ** 20);
  expect(history.graph.pathTo(stateId(history.now)).map(({ isHourly }) => isHourly)).toEqual([true, false]);
});

test('keeps the last state of a removed volume until it has a newer archive', () => {
  const history = new History();
  for (let count = 0; count < 3; count++) history.write(MINUTE_MS);
  history.tip = undefined;
  history.now += 100 * HOUR_MS;
  const archiveAt = (timeMs: number) => ({ Time: new Date(timeMs).toISOString(), VolumeIDs: [RECORD] });
  history.expire([archiveAt(2 * MINUTE_MS), archiveAt(200 * HOUR_MS)]);
  expect(history.links).toHaveLength(3);
  history.expire([archiveAt(HOUR_MS)]);
  expect(history.links).toEqual([]);
});

test('lists nothing of a cycle, or of a link whose parent lacks its volume', () => {
  const other = {
    snapshotId: 's',
    origin: { Volume: 'other', VolumeIDs: ['o'.repeat(25)] },
    revision: 1,
    volumeBytes: 1,
  };
  const full = { ...linkAt(1, undefined, true), streams: [other] };
  const graph = new ChainGraph([
    full,
    linkAt(2, stateId(1), false),
    linkAt(3, stateId(4), false),
    linkAt(4, stateId(3), false),
  ]);
  expect(graph.restorable).toEqual([full]);
});

const asSnapshot = (link: Link, tags = linkTags(link)) => ({
  id: link.ID,
  time: link.Time,
  hostname: 'node',
  paths: [],
  tags,
});

test('the tags of a link keep any names, and the order of its streams', () => {
  const name = fc.oneof(fc.string({ unit: 'grapheme', minLength: 1 }), fc.constantFrom('a.1=b', 'x,parent=1', 'a&b'));
  const stream = fc.record({
    snapshotId: fc.stringMatching(/^s[0-9a-f]{24}$/),
    origin: fc.record({ Volume: name, Service: name, Stack: name, VolumeIDs: fc.constant([RECORD]) }),
    revision: fc.option(fc.nat(), { nil: undefined }),
    volumeBytes: fc.option(fc.nat(), { nil: undefined }),
  });
  const property = fc.property(fc.array(stream, { minLength: 1, maxLength: 12, size: 'max' }), (streams) => {
    const link = { ...linkAt(2, stateId(1), false), streams };
    expect(linkTags(link).join(',').split(',')).toEqual(linkTags(link));
    expect(parseLink(asSnapshot(link))).toEqual(link);
  });
  fc.assert(property, { seed: 1, numRuns: 50 });
});

test.each([
  ['format=2', 'format=3', 'has format version 3'],
  ['subvolume.0=s2', 'subvolume.0=..%2Fx', 'is damaged'],
  ['volume.0=data', 'volume.0=', 'is damaged'],
])('a link with %s changed to %s is neither restored nor expired', (original, changed, problem) => {
  const link = linkAt(2, undefined, true);
  const snapshot = asSnapshot(
    link,
    linkTags(link).map((tag) => (tag === original ? changed : tag)),
  );
  expect(parseLink(snapshot)).toBeUndefined();
  expect(parseSnapshot(snapshot, 0).Problem).toContain(problem);
});
