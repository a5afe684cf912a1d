import { expect, test } from 'vitest';
import { type Service, WRITABLE_FILES_LABEL } from '../../../model/index.ts';
import { rejectFileCopies } from './file-copies.ts';

function move(path: string, Labels = {}) {
  const Mounts = [{ Type: 'tmpfs', Target: '/scratch' }];
  const ContainerSpec = { Labels: { [WRITABLE_FILES_LABEL]: path }, Mounts };
  const service = { Spec: { Name: 'app', Labels, TaskTemplate: { ContainerSpec } } } as unknown as Service;
  return () => rejectFileCopies([service]);
}

test('a move is refused if it would undo the writes to a single file that is not scratch space', () => {
  expect(move('/app/settings.json')).toThrow('app would lose what it has written to /app/settings.json');
  expect(move('/app/settings.json', { 'ruche.volume.ignore': '/app' })).not.toThrow();
  for (const path of ['', '/tmp/file', '/scratch/file']) expect(move(path)).not.toThrow();
});
