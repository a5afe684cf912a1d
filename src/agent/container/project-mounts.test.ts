import { expect, test } from 'vitest';
import { PRIVATE_FILES_LABEL } from '../../model/index.ts';
import { type MountRequest, withMappableOwners } from './project-mounts.ts';
import type { ContainerPlan } from './spec.ts';

const LARGE = 4_294_967_294;

test("the task's user replaces the IDs of a project's private files that a user namespace lacks", () => {
  const owners = [
    { path: '/key', uid: LARGE, gid: LARGE },
    { path: '/conf/key', uid: 1000, gid: LARGE },
    { path: '/run/secrets/chosen', uid: LARGE, gid: 0 },
  ];
  const create = { Image: 'web', Labels: { [PRIVATE_FILES_LABEL]: '/key' } };
  const plan = { create, files: owners } as unknown as ContainerPlan;
  const request = {
    user: { uid: 70, gid: 71 },
    fileSets: [{ directory: { Volume: 'conf' } }],
    mounts: [{ Type: 'volume', Source: 'conf', Target: '/conf' }],
  } as unknown as MountRequest;
  expect(withMappableOwners(plan, request).files).toEqual([
    { path: '/key', uid: 70, gid: 71 },
    { path: '/conf/key', uid: 1000, gid: 71 },
    { path: '/run/secrets/chosen', uid: LARGE, gid: 0 },
  ]);
});
