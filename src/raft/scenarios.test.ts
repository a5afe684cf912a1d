import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runScenario, SCENARIO_DIRECTORY, scenarioFiles } from '../../test/support/raft/script.ts';

/** To update the transcripts, run `npx vitest run src/raft/scenarios -u` and review the diff. */
test.each(scenarioFiles())('%s matches its transcript', async (file) => {
  const path = join(SCENARIO_DIRECTORY, file);
  await expect(runScenario(readFileSync(path, 'utf8'))).toMatchFileSnapshot(path);
});
