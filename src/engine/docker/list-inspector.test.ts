import { expect, test } from 'vitest';
import type { ContainerId } from '../../model/index.ts';
import type { ContainerInspect } from '../interface/container.ts';
import { type ListedContainer, ListInspector } from './list-inspector.ts';

/** Returns the list entry of a container. It is running if it has no exit code. */
const entry = (id: string, exitCode?: number): ListedContainer => ({
  Id: id as ContainerId,
  Names: [`/${id}`],
  Created: 0,
  ImageID: 'image',
  Labels: {},
  State: exitCode === undefined ? 'running' : 'exited',
  Status: exitCode === undefined ? 'Up 2 hours' : `Exited (${exitCode}) 2 hours ago`,
});

test('inspects an exited container again only when its list entry changes', async () => {
  let containers: Record<string, number | undefined> = {};
  const inspected: string[] = [];
  const inspector = new ListInspector(async (Id) => {
    inspected.push(Id);
    const State = { Status: entry(Id, containers[Id]).State, ExitCode: containers[Id] ?? 0, FinishedAt: 'earlier' };
    return { Id, Name: `/${Id}`, State } as ContainerInspect; // Has only the fields that the inspector reads.
  }, 60_000);
  const inspectsFor = async (exitCodes: typeof containers) => {
    containers = exitCodes;
    const listed = Object.entries(exitCodes).map(([id, exitCode]) => entry(id, exitCode));
    expect(await inspector.inspectAll(listed, new AbortController().signal)).toHaveLength(listed.length);
    return inspected.splice(0);
  };
  expect(await inspectsFor({ a: undefined, b: 0, c: 0 })).toEqual(['a', 'b', 'c']);
  expect(await inspectsFor({ a: undefined, b: 0, c: 0 })).toEqual(['a']);
  expect(await inspectsFor({ a: 0, b: 1, c: undefined })).toEqual(['a', 'b', 'c']);
  expect(await inspectsFor({ a: 0, b: 1, c: 0 })).toEqual(['c']);
});
