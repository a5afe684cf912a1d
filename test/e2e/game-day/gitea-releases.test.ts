// Releases Gitea, which has an upload volume and PostgreSQL, while users open issues and attach files.
import { expect, test } from 'vitest';
import { requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { prepareLab } from '../../support/game-day/cluster.ts';
import { Forge } from '../../support/game-day/gitea/forge.ts';
import { Operator } from '../../support/game-day/gitea/operator.ts';
import { Records } from '../../support/game-day/gitea/records.ts';
import { Users } from '../../support/game-day/gitea/users.ts';
import { MINUTE_MS } from '../../support/game-day/plan.ts';

const RELEASES = Number(process.env.RELEASES ?? 10);
const options = { ...requiresMicromamba, ...requiresBtrfs, ...requiresRestic, timeout: 60 * MINUTE_MS };

test(`no request fails or arrives twice in ${RELEASES} releases of Gitea`, options, async () => {
  const forge = await Forge.deploy(await prepareLab('dist/game-day/gitea-releases'));
  const users = await Users.signUp(forge);
  const records = new Records(forge, users);
  const operator = new Operator(forge, users, records);
  const ended = new AbortController();
  const load = users.run(ended.signal);
  try {
    // Each step compares the acknowledged rows and files with the stored ones.
    for (let count = 1; count <= RELEASES; count++)
      await records.step(`Release ${count}`, () => operator.release('alice'));
  } finally {
    ended.abort();
    await records.step('The users leave', () => load);
    users.close();
  }
  expect(records.releases).toHaveLength(RELEASES);
  expect(records.problems).toEqual([]);
  expect(users.failures).toEqual([]);
});
