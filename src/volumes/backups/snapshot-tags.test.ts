import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { backupOptions, orderSnapshots, parseSnapshot, tagOf } from './snapshot-tags.ts';

const Time = '2027-01-01T00:00:00.000Z';
const withTags = (tags: string[]) =>
  parseSnapshot({ id: 'a', time: Time, hostname: 'n', paths: ['/data.tar'], tags }, 0);

test('a backup records the hostnames of the replicas that have written its files', () => {
  const Hostnames = [
    { Replica: 'agent', Hostname: 'abcdef012345', Repository: 'agent' },
    { Replica: 'queue.1', Hostname: '0123456789ab', Repository: 'registry.example.com:5000/queue' },
  ];
  const options = backupOptions({ Kind: 'files', ClusterID: 'c', NodeID: 'n', Hostname: 'node1', Time, Hostnames });
  const tags = options.find((option) => option.startsWith('--tag='))?.slice('--tag='.length) ?? '';
  expect(withTags(tags.split(','))).toMatchObject({ Hostname: 'node1', Hostnames });
});

test('a hostname in the repository that Ruche cannot have generated is ignored', () => {
  const snapshot = withTags([
    tagOf('kind', 'files'),
    tagOf('replicas', 'queue.1 database queue;queue.2 {{.Node}} queue'),
  ]);
  expect(snapshot).toMatchObject({ Kind: 'files' });
  expect(snapshot).not.toHaveProperty('Hostnames');
});

const VALID = ['ruche', 'kind=files', 'cluster=c', 'volume=data'];

test.each([
  [VALID, undefined],
  [[...VALID, 'format=1', 'added-later=1'], undefined],
  [['format=2'], 'snapshot a of /data.tar has format version 2'],
  [[...VALID, 'format=new'], 'snapshot a of /data.tar is damaged (its tag format must be a number)'],
  [[...VALID, 'slot=first'], 'its tag slot must be a number'],
  [['kind=files', 'cluster=c'], 'its tag volume is missing'],
  [['kind=dump', 'cluster=c'], 'its tag service is missing'],
  [['kind=tape', 'cluster=c'], 'its tag kind must be one of'],
  [[], 'its tag kind is missing'],
])('the tags %j have the problem %s', (tags, problem) => {
  expect(withTags(tags).Problem).toEqual(problem && expect.stringContaining(problem));
});

test('whatever a backup is named, its tags are read without a problem', async () => {
  const kinds = fc.constantFrom('files', 'dump', 'cluster', 'image');
  const property = fc.property(kinds, fc.string({ minLength: 1, unit: 'binary' }), fc.nat(9999), (Kind, name, Slot) => {
    const names = { Volume: name, Service: name, Image: name, Slot };
    const options = backupOptions({ Kind, ClusterID: 'c', NodeID: 'n', Hostname: name, Time, ...names });
    const snapshot = withTags(options[2]?.slice('--tag='.length).split(',') ?? []);
    expect(snapshot).toMatchObject({ Kind, ...names });
    expect(snapshot.Problem).toBeUndefined();
  });
  await fc.assert(property, { seed: 160 });
});

test('a later dump stays with the files of its backup, which come last', async () => {
  const backup = fc.record({ hasFiles: fc.boolean(), dumpAfterSeconds: fc.nat(59) });
  await fc.assert(
    fc.property(fc.array(backup, { maxLength: 6 }), (backups) => {
      const at = (seconds: number) => new Date(Date.parse(Time) + seconds * 1_000).toISOString();
      const expected = backups.flatMap(({ hasFiles, dumpAfterSeconds }, minute) => {
        const files = { ...withTags(VALID), ID: `files${minute}`, Time: at(minute * 60) };
        const dump = { ...files, ID: `dump${minute}`, Kind: 'dump', Time: at(minute * 60 + dumpAfterSeconds) } as const;
        return hasFiles ? [{ ...dump, FilesTime: files.Time }, files] : [dump];
      });
      const followers = new Set(expected.filter((each) => 'FilesTime' in each).map(({ ID }) => ID));
      const stored = expected.map(({ FilesTime: _, ...snapshot }) => snapshot).toReversed();
      expect(orderSnapshots(stored, followers)).toEqual(expected);
    }),
  );
});

test('all dumps of a replica have the same tags, so that restic can expire them', () => {
  const origin = { Kind: 'dump', ClusterID: 'c', NodeID: 'n', Hostname: 'node1', followsFiles: true } as const;
  const tagsAt = (time: string) => backupOptions({ ...origin, Time: time }).filter((each) => each.startsWith('--tag='));
  expect(tagsAt('2027-02-02T00:00:00.000Z')).toEqual(tagsAt(Time));
});

test('a dump follows the archive of a shared volume, which has the tags of another service', () => {
  const files = withTags([...VALID, 'service=app', 'service-id=1', tagOf('shared-with', 'db,worker')]);
  const dump = { ...withTags(['kind=dump', 'cluster=c', 'service=db', 'service-id=2']), ID: 'dump' };
  const later = { ...dump, Time: '2027-01-01T00:00:09.000Z' };
  expect(files.SharedWith).toEqual(['db', 'worker']);
  expect(orderSnapshots([files, later], new Set(['dump']))).toEqual([{ ...later, FilesTime: Time }, files]);
});
