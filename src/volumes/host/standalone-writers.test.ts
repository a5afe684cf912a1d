import { expect, test } from 'vitest';
import { type ContainerId, standbyHolder } from '../../model/index.ts';
import { findStrandedWrites, type LocalVolumeFacts } from './standalone-writers.ts';

const mark = (ID: string) => ({ ID, Name: ID, Generation: 1, IsRequired: true, Fingerprint: 'f' });
const facts: LocalVolumeFacts = {
  markOf: async (name) =>
    name === 'own' ? undefined : { ...mark(name), ...(name === 'old' && { IsSuperseded: true }) },
  hasHold: (holder) => holder === standbyHolder('copied'),
  isBeingHandedOver: (name) => name === 'moving',
};
const start = (Name: string, RW: boolean, Labels = {}) =>
  findStrandedWrites(
    {
      Id: 'id' as ContainerId,
      Labels,
      Mounts: [
        { Source: '/host', RW: true },
        { Name, RW },
      ],
    },
    facts,
  );

test.each([
  ['copied', 'standby'],
  ['old', 'outdated'],
  ['moving', 'move'],
])('a standalone container may only read the volume %s', async (name, reason) => {
  expect(await start(name, true)).toContain(reason);
  expect(await start(name, false)).toBeUndefined();
  expect(await start(name, true, { 'com.docker.swarm.task.id': 'task1' })).toBeUndefined();
});

test.each(['own', 'plain'])('a standalone container may write to the volume %s', async (name) => {
  expect(await start(name, true)).toBeUndefined();
});
