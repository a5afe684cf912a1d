import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { featureLevels } from '../../src/model/index.ts';
import * as formats from '../../src/volumes/formats/formats.ts';

/** Returns the value of the first constant in a source file that has VERSION in its name. */
function versionIn(file: string): number {
  return Number(/const \w*VERSION\w* = '?(\d+)/.exec(readFileSync(`src/${file}.ts`, 'utf8'))?.[1]);
}

const versions = {
  'Volume mark': formats.markFormat.version,
  'Snapshot record': formats.snapshotFormat.version,
  'Standby ledger': formats.ledgerFormat.version,
  'Project directory state': formats.projectStateFormat.version,
  'Project file list': formats.archivedStateFormat.version,
  'Backup tags': versionIn('volumes/backups/snapshot-tags'),
  'Cluster backup': versionIn('ca/backup-file'),
  Membership: versionIn('node/lifecycle/member-file'),
  'Node key': versionIn('ca/key-file'),
  'Agent state': versionIn('agent/state/format'),
  'Raft log file': versionIn('wal/frame'),
  'Raft command': versionIn('store/codec/entry'),
  'Raft configuration': versionIn('raft/configuration'),
  'Cluster state snapshot': versionIn('store/codec/snapshot'),
  'Cluster objects': featureLevels.NewestLevel,
  'Container record': versionIn('engine/embedded/containers/record'),
  'Container health': versionIn('engine/embedded/health/saved-health'),
  'Engine volume record': versionIn('engine/embedded/volumes/volume-record'),
  'Log shipping target': versionIn('engine/embedded/logs/shipping/log-shipping'),
  'Log shipping position': versionIn('engine/embedded/logs/shipping/position'),
  'Image index': versionIn('images/store/metadata'),
  'Build cache': versionIn('engine/embedded/build/cache'),
  'Local networks': versionIn('node/runtime/embedded/bridge-networks'),
  'Bridge addresses': versionIn('network/node-bridges'),
  'Archived task log': versionIn('engine/task-logs/archive'),
  'Swarm export': versionIn('migrate/file'),
  Lab: versionIn('lab/plan/lab'),
};

test('the reference has the current version of each stored format', () => {
  const rows = readFileSync('docs/reference/stored-formats.md', 'utf8').matchAll(/^\| ([^|,]+).* \| (\d+) \|$/gm);
  const documented = Array.from(rows, ([, name = '', version]) => [name.trim(), Number(version)]);
  expect(Object.fromEntries(documented)).toMatchObject(versions);
});
