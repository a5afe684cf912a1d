import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../test/support/access.ts';
import type { Node } from '../../../model/index.ts';
import type { VolumesPort } from '../../volumes-port.ts';
import { checkStarts } from './start-checks.ts';

const volumes: Partial<VolumesPort> = {
  listVolumes: async () => [],
  ulimitCeilings: async () => ({ nofile: 4_096, memlock: 65_536 }),
  async findPaths(_node, paths) {
    if (paths.includes('/hung')) throw new Error('the path does not respond');
    return paths.filter((path) => path === '/present').map((Name) => ({ Name, IsEmpty: false }));
  },
};

let api: AccessApi;
beforeAll(async () => {
  api = await startAccessApi(undefined, { volumes: volumes as VolumesPort });
});
afterAll(() => api.stop());

async function fitOf(...specs: object[]) {
  const body = { Services: specs.map((Spec) => ({ Spec })) };
  return (await api.root('POST', '/ruche/v1/stacks/app/deploy?dry-run=true', body)).Fit;
}

const bind = (Source: string, rest = {}) => ({
  Mounts: [{ Type: 'bind', Source, Target: '/in', ReadOnly: true, ...rest }],
});
const ulimit = (Name: string, Hard: number) => ({ Ulimits: [{ Name, Soft: Hard, Hard }] });
const created = { BindOptions: { CreateMountpoint: true } };

test.each([
  ['/absent does not exist (put the file or the directory there', stackService('app_web', bind('/absent'))],
  ['/input does not exist', { ...stackService('app_job', bind('/input')), Mode: { ReplicatedJob: {} } }],
  ['nofile can be at most 4096', stackService('app_web', ulimit('nofile', 4_097))],
  ['memlock can be at most 65536', stackService('app_web', ulimit('memlock', -1))],
  ['500 CPUs is too high', stackService('app_web', {}, { Resources: { Limits: { NanoCPUs: 500e9 } } })],
])('a plan rejects a service because %s', async (reason, spec) => {
  expect(await fitOf(spec)).toMatchObject({
    State: 'does-not-fit',
    Unplaced: [{ Service: spec.Name, Reason: expect.stringContaining(reason), Rejected: true }],
  });
});

test('a plan accepts what the node has, provides or creates', async () => {
  const containers = [
    bind('/present'),
    bind('/var/run/docker.sock'),
    bind('/srv/new', { ...created, ReadOnly: false }),
    bind('/srv/new/output'),
    ulimit('nofile', -1),
    ulimit('memlock', 65_536),
  ];
  const specs = containers.map((container, index) => stackService(`app_${index}`, container));
  expect(await fitOf(...specs)).toMatchObject({ State: 'fits' });
});

test('the fit is unknown if a node cannot be checked', async () => {
  expect(await fitOf(stackService('app_web', bind('/hung')))).toMatchObject({
    State: 'unknown',
    Reason: 'the host paths and limits of vm could not be checked',
  });
});

const nodes = ['a', 'b'].map((ID) => ({ ID, Spec: {}, Description: { Hostname: ID } }) as unknown as Node);
const hosts = new Map(nodes.map(({ ID }) => [ID, { missingPaths: new Set([`/${ID}`]), ulimitCeilings: {} }]));
const check = {
  service: 'web',
  paths: ['/b'],
  ulimits: [],
  nanoCpus: 0,
  dockerOptions: [],
  nodes,
  needsAllNodes: false,
};

test('a service that only some nodes can start does not fit, and the plan names those nodes', () => {
  const Reason = expect.stringMatching(/^on b, the host path .*only a can start it.*ruche.placement.node=a$/);
  expect(checkStarts([check], hosts)).toEqual({ unplaced: [{ Service: 'web', Reason }], doubts: [] });
  expect(checkStarts([{ ...check, needsAllNodes: true }], hosts).unplaced).toEqual([
    { Service: 'web', Reason: expect.not.stringContaining('only a') },
  ]);
});

test('a group is rejected if no node can start all its members', () => {
  const members = [check, { ...check, service: 'db', paths: ['/a'] }].map((each) => ({ ...each, group: 'db' }));
  expect(checkStarts(members, hosts).unplaced).toMatchObject([
    { Service: 'web', Rejected: true, Reason: expect.stringContaining('on one node with db') },
    { Service: 'db', Rejected: true },
  ]);
});

test("a new volume for an absolute path does not silently ignore a node's files there", async () => {
  const plan = (Path: string, HasFiles: boolean) =>
    api.root('POST', '/ruche/v1/stacks/app/deploy?dry-run=true', {
      Services: [{ Spec: stackService('app_web') }],
      NewAbsolutePaths: [{ Path, HasFiles }],
    });
  const message = 'does not use the files at that path on vm';
  await expect(plan('/present', false)).rejects.toThrow(message);
  expect((await plan('/present', true)).DataWarnings.join()).toContain(message);
  expect((await plan('/absent', false)).DataWarnings.join()).not.toContain(message);
});
