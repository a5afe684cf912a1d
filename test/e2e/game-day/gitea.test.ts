// Runs Gitea under load while its nodes fail between good and bad releases. See "Run the game day" in docs/testing.md.
import { writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { log, prepareLab } from '../../support/game-day/cluster.ts';
import { Forge } from '../../support/game-day/gitea/forge.ts';
import { Operator } from '../../support/game-day/gitea/operator.ts';
import { Records } from '../../support/game-day/gitea/records.ts';
import { Users } from '../../support/game-day/gitea/users.ts';
import { attribute } from '../../support/game-day/gitea/verdicts.ts';
import { MINUTE_MS, parseSettings } from '../../support/game-day/plan.ts';
import { findLeaks, sampleUsage, usageReport } from '../../support/game-day/usage.ts';
import { releaseViolations } from '../../support/game-day/verdicts.ts';

const { minutes: MINUTES, seed: SEED } = parseSettings(process.env.GAME_DAY_MINUTES, process.env.SEED);
const OUTPUT_DIRECTORY = 'dist/game-day/gitea';
/** A step that is still running after this time is abandoned, so that the data is compared in any case. */
const STEPS_TIMEOUT_MS = (Math.max(MINUTES, 30) + 2.5) * MINUTE_MS;
const FINAL_CHECK_TIMEOUT_MS = 100_000;
/** The pauses span one interval of the standby, so that a fault can come at any time between two passes. */
const PAUSE_MS = { min: 3_000, spread: 10_000 };

interface GameDay {
  readonly forge: Forge;
  readonly users: Users;
  readonly records: Records;
  readonly operator: Operator;
}

type Step = readonly [title: string, action: (day: GameDay) => Promise<unknown>];

/** Even the shortest run has these steps, which include every kind of fault and release. */
const REQUIRED_STEPS: readonly Step[] = [
  ['Bob releases', ({ operator }) => operator.release('bob')],
  ['Alice deploys the same commit', ({ forge }) => forge.redeploy('alice')],
  ["Gitea's node loses power", ({ operator }) => operator.fail('Gitea', 'power failure')],
  ["Alice's release damages the files", ({ operator }) => operator.releaseBroken('alice')],
  ["The primary's node is cut off", ({ operator }) => operator.fail('the database primary', 'partition')],
  ["Gitea's node is rebooted", ({ operator }) => operator.reboot('Gitea')],
  ["Gitea's node is replaced", ({ operator }) => operator.replace('Gitea')],
  ['Alice releases', ({ operator }) => operator.release('alice')],
  ['That release is rolled back with its data', ({ operator }) => operator.rollBackData()],
];

/** The steps are repeated until the time is up. */
const STEPS: readonly Step[] = [
  ...REQUIRED_STEPS,
  ["Gitea's node is cut off", ({ operator }) => operator.fail('Gitea', 'partition')],
  ["Bob's release damages the files", ({ operator }) => operator.releaseBroken('bob')],
  ["The primary's node loses power", ({ operator }) => operator.fail('the database primary', 'power failure')],
  ['Everything is backed up', ({ forge }) => forge.rucheOk(['backup', 'now'])],
  ['The leader is cut off', ({ operator }) => operator.fail('the leader', 'partition')],
  ["The primary's node is rebooted", ({ operator }) => operator.reboot('the database primary')],
  [
    'The standby of the files loses power',
    ({ operator }) => operator.fail('the standby of the files', 'power failure'),
  ],
];

const options = {
  ...requiresMicromamba,
  ...requiresBtrfs,
  ...requiresRestic,
  timeout: STEPS_TIMEOUT_MS + 30 * MINUTE_MS,
};

test('Gitea loses no row, and no file outside the promised window', options, async () => {
  log(`game day: SEED=${SEED} GAME_DAY_MINUTES=${MINUTES}`);
  const forge = await Forge.deploy(await prepareLab(OUTPUT_DIRECTORY));
  const users = await Users.signUp(forge);
  const records = new Records(forge, users);
  const day = { forge, users, records, operator: new Operator(forge, users, records) };

  const ended = new AbortController();
  const load = users.run(ended.signal);
  const sampling = records.check('sampling the resources', () => sampleUsage(forge, records.usage, ended.signal));
  await records.check('the steps', () => within(STEPS_TIMEOUT_MS, runSteps(day, ended.signal)));
  ended.abort();

  const finalCheck = (title: string, work: Promise<unknown>) =>
    records.check(title, () => within(FINAL_CHECK_TIMEOUT_MS, work));
  await finalCheck(
    'the last comparison',
    records.step('The users leave', () => load),
  );
  await Promise.all([
    finalCheck('downloading the files', records.downloadFiles()),
    finalCheck('the recovery', expectHealthy(forge)),
    finalCheck('the last sample', sampling),
    finalCheck("saving the services' logs", saveServiceLogs(forge)),
  ]);
  users.close();
  await records.check('evaluating the records', () => evaluate(day));
  log(await writeReport(day, records.problems.length === 0 ? 'passed' : 'failed'));
  expect(records.problems).toEqual([]);
});

async function runSteps(day: GameDay, signal: AbortSignal): Promise<void> {
  const { forge, records, operator } = day;
  const random = new SeededRandom(SEED);
  const endsAt = Date.now() + MINUTES * MINUTE_MS;
  const isOver = () => signal.aborted || (Date.now() >= endsAt && records.steps.length >= REQUIRED_STEPS.length);
  for (;;)
    for (const [title, action] of STEPS) {
      if (isOver()) return;
      await records.step(title, async () => {
        await delay(PAUSE_MS.min + random.below(PAUSE_MS.spread));
        await records.check(title, () => action(day));
        await operator.restoreHosts();
        await forge.waitUntilProtected();
      });
      await records.check('reading the status', () => forge.problems(forge.defaultManager));
      await writeReport(day, 'incomplete');
    }
}

/** Rejects if the work takes too long. It does not stop the work. */
async function within(timeoutMs: number, work: Promise<unknown>): Promise<void> {
  const isLate = await Promise.race([work.then(() => false), delay(timeoutMs, true, { ref: false })]);
  if (isLate) throw new Error(`it did not end within ${timeoutMs / 1000} s`);
}

async function expectHealthy(forge: Forge): Promise<void> {
  expect(await forge.runningServices()).toEqual(['forge_db', 'forge_db', 'forge_db', 'forge_gitea']);
  for (const manager of forge.swarm.managers) {
    const problems = await forge.problems(manager);
    if (problems !== '') throw new Error(`ruche status on ${manager}: ${problems}`);
  }
}

/** Like the output of every command, the logs end up in `commands.log`. */
async function saveServiceLogs(forge: Forge): Promise<void> {
  for (const service of ['forge_db', 'forge_gitea'])
    await forge.ruche(forge.defaultManager, ['logs', '--tail', 'all', service]);
}

function evaluate({ users, records }: GameDay): void {
  const violations = releaseViolations(records.releases, { stopsIfBroken: true });
  for (const violation of violations) records.addProblem(violation);
  const unexplained = users.failures.filter((failure) => attribute(failure, records.interruptions) === 'neither');
  if (unexplained.length > 0)
    records.addProblem(`${unexplained.length} requests failed outside a failover, a broken release or a data rollback`);
  // The samples of a replaced host come from several machines, each of which starts with an empty disk.
  const usage = [...records.usage.values()].filter(({ host }) => !records.replacedHosts.has(host));
  for (const name of findLeaks(usage, MINUTES)) records.addProblem(`${name} keeps growing`);
}

/** Saves the records and the report, and returns the report. */
async function writeReport({ users, records }: GameDay, result: string): Promise<string> {
  const usage = [...records.usage.values()];
  const lines = [
    `Game day with Gitea, SEED=${SEED} GAME_DAY_MINUTES=${MINUTES}: ${result}`,
    ...records.report(),
    ...usageReport(usage, MINUTES),
    `The disks of replaced hosts are not checked: ${[...records.replacedHosts].join(', ')}`,
  ];
  const report = `${lines.join('\n')}\n`;
  await writeFile(`${OUTPUT_DIRECTORY}/report.txt`, report);
  const { steps, interruptions, releases } = records;
  const { issues, attachments, failures } = users;
  const details = { steps, interruptions, releases, issues, attachments, failures, usage };
  await writeFile(`${OUTPUT_DIRECTORY}/records.json`, JSON.stringify(details));
  return report;
}
