import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { play, SCENARIO_DIRECTORY, scenarioFiles } from '../../test/support/raft/script.ts';

/** `npx vitest run src/raft/scenarios -u` writes down what happens now: read the difference. */
test.each(scenarioFiles())('%s goes as it is written', async (file) => {
  const path = join(SCENARIO_DIRECTORY, file);
  await expect(play(readFileSync(path, 'utf8'))).toMatchFileSnapshot(path);
});
