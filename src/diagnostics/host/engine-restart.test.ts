import { expect, test } from 'vitest';
import { engineRestart } from './engine-restart.ts';

test('an engine that takes its containers along when it restarts is asked for live-restore', () => {
  expect(engineRestart({ LiveRestoreEnabled: false }).mend).toContain('"live-restore": true');
  expect(engineRestart({ LiveRestoreEnabled: true })).toMatchObject({ state: 'ok' });
  expect(engineRestart(undefined).detail).toContain('not looked at');
});
