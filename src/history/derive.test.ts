import { expect, test } from 'vitest';
import { settledWorld } from '../../test/support/control/settled.ts';
import { toImage } from '../../test/support/control/specs.ts';
import { deriveRecords } from './derive.ts';

test.each([
  ['a task that had to be killed', 'web:1', { isKilled: true }, 'killed', 'after its stop signal'],
  ['a download that failed before the old task stopped', 'web:2', { failsToFetch: true }, 'rejected', 'No such image'],
])('the history has %s', (_title, image, behavior, action, message) => {
  const { world, ID } = settledWorld(1);
  const records: string[] = [];
  world.store.onCommit((commit) => void records.push(JSON.stringify(deriveRecords(commit, world.view))));
  world.agents.setBehavior(image, behavior);
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(records.filter((record) => record.includes(`"Action":"${action}"`))).toEqual([
    expect.stringContaining(message),
  ]);
});
