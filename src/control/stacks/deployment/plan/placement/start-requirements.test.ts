import { expect, test } from 'vitest';
import { type Node, PROJECT_DIRECTORIES_LABEL } from '../../../../../model/index.ts';
import { requirementsOf, startObstacles } from './start-requirements.ts';

const volume = (VolumeOptions: object) => ({
  Mounts: [{ Type: 'volume', Source: 'data', Target: '/a', VolumeOptions }],
});

function obstaclesOn(Engine: string, ContainerSpec: object) {
  const spec = { Name: 'web', TaskTemplate: { ContainerSpec } };
  const node = { Description: { Internal: { Runc: { Version: '1.3.3', Engine } } } } as unknown as Node;
  return startObstacles(requirementsOf(spec, [spec]), node, { missingPaths: new Set(), ulimitCeilings: {} });
}

test.each([
  ['the subpath of the volume at /a', volume({ Subpath: 'inner' })],
  ['the size of the volume at /a', volume({ DriverConfig: { Options: { size: '1g' } } })],
  ['the SELinux label', { Privileges: { SELinuxContext: { Type: 'container_t' } } }],
])('%s needs a Docker Engine', (option, container) => {
  expect(obstaclesOn('embedded', container)).toEqual([expect.stringContaining(option)]);
  expect(obstaclesOn('docker', container)).toEqual([]);
});

test('the embedded engine accepts a disabled label, and the size of a volume from a plugin', () => {
  const plugin = volume({ DriverConfig: { Name: 'disks', Options: { size: '1g' } } });
  expect(obstaclesOn('embedded', { ...plugin, Privileges: { SELinuxContext: { Disable: true } } })).toEqual([]);
});

test("the embedded engine accepts a path inside a project's directory", () => {
  const directories = [{ Volume: 'data', Path: './data', Kind: 'data' }];
  const Labels = { [PROJECT_DIRECTORIES_LABEL]: JSON.stringify(directories) };
  const container = { ...volume({ Subpath: 'public' }), Labels, EnabledLabels: [PROJECT_DIRECTORIES_LABEL] };
  expect(obstaclesOn('embedded', container)).toEqual([]);
});
