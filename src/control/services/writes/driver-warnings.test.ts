import { expect, test } from 'vitest';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { driverWarnings } from './driver-warnings.ts';

const withVolume = (DriverConfig: object): ServiceSpec => ({
  TaskTemplate: {
    ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data', VolumeOptions: { DriverConfig } }] },
  },
});
const warnings = (before: object, after: object) =>
  driverWarnings(cluster({ nodes: 1 }), withVolume(after), withVolume(before));
const nfs = { type: 'nfs', device: ':/data' };

test.each([
  ['changed', { Options: nfs }, { Options: { ...nfs, device: ':/other' } }],
  ['changed', { Options: { ...nfs, o: 'ro' } }, { Options: nfs }],
  ['changed', {}, { Name: 'rclone' }],
  ['were removed', { Options: nfs }, {}],
  ['were removed', { Name: 'local', Options: nfs }, { Name: 'local' }],
  ['were removed', { Name: 'rclone' }, {}],
])('warns that the settings of a volume %s from %j to %j', (verb, before, after) => {
  expect(warnings(before, after)).toEqual([expect.stringContaining(`of volume data ${verb}:`)]);
});

test('does not warn if the settings of a volume are equivalent', () => {
  expect(warnings({ Name: 'local' }, {})).toEqual([]);
  expect(warnings({ Options: nfs }, { Name: 'local', Options: nfs })).toEqual([]);
});
