/** Plays a scenario on a cluster, with visitors, and judges each turn. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { randomStream } from '../sim/virtual/index.ts';
import { SeededRandom } from '../support/base/seeded-random.ts';
import { ACTIONS } from './actions.ts';
import type { Cluster } from './cluster.ts';
import { observe } from './observe.ts';
import { choose, drawProject, hostOf } from './project.ts';
import { NO_MEMORY, type Observation, type Turn, type Visit, withObservation, withTurn } from './record.ts';
import { findViolation, type Violation } from './rules.ts';
import type { Choice, Scenario, Step } from './scenario.ts';
import { type Entry, Session } from './session.ts';

const VISIT_INTERVAL_MS = 1_000;
/** How long a site may need to return after the last command, as after an update that nobody follows. */
const SETTLE_MS = 20_000;
/** The same after an outage, which includes the restart of the node's tasks. */
const RECOVERY_MS = 90_000;
/** The second command of a step, or its outage, starts within this time. */
const MAX_OVERLAP_DELAY_MS = 5_000;

export interface Result {
  readonly violation: Violation | undefined;
  /** The number of the steps that have run. */
  readonly stepCount: number;
  readonly commandCount: number;
  readonly transcript: readonly Entry[];
  /** The position in the transcript at which the last turn starts. */
  readonly lastTurnAt: number;
  /** The endpoints that the commands have called. Only a simulation knows them. */
  readonly endpoints?: readonly string[];
}

export interface Names {
  readonly stack: string;
  readonly publishedPort: number;
}

export async function playEpisode(
  cluster: Cluster,
  scenario: Scenario,
  { stack, publishedPort }: Names,
): Promise<Result> {
  const root = mkdtempSync(join(tmpdir(), 'ruche-explorer-'));
  const project = drawProject(randomStream(scenario.seed, 'project'), {
    stack,
    publishedPort,
    storeKind: cluster.store,
  });
  const session = new Session(cluster, root, project, NO_MEMORY);
  session.note(
    `project: ${Object.entries(project)
      .map(([key, value]) => `${key}=${value}`)
      .join(' ')}`,
  );
  let progress = { stepCount: 0, commandCount: 0, lastTurnAt: 0, transcript: session.transcript };
  try {
    await cluster.addUsers(stack, session.neighborStack);
    let before = await observe(cluster, project);
    for (const step of scenario.steps) {
      const lastTurnAt = session.transcript.length;
      const turn = await playTurn(session, step, before);
      const commandCount = progress.commandCount + turn.commands.length;
      progress = { ...progress, stepCount: progress.stepCount + 1, commandCount, lastTurnAt };
      session.note(describeSite(turn));

      const memory = withTurn(session.memory, turn);
      const violation = findViolation(turn, memory);
      if (violation !== undefined) return { ...progress, violation };
      session.memory = withObservation(memory, turn.after);
      before = turn.after;
    }
    return { ...progress, violation: undefined };
  } finally {
    rmSync(root, { recursive: true });
  }
}

async function playTurn(session: Session, { first, second, outage }: Step, before: Observation): Promise<Turn> {
  const { cluster } = session;
  session.commands = [];
  const visitors = new Visitors(session, before.page !== undefined);
  const act = ({ action, seed }: Choice) => ACTIONS[action](session, new SeededRandom(seed));
  const actMeanwhile = async (choice: Choice) => {
    await cluster.sleep(choice.seed % MAX_OVERLAP_DELAY_MS);
    session.note('meanwhile:');
    await act(choice);
  };
  await Promise.all([act(first), second && actMeanwhile(second), outage !== undefined && cutPower(session, outage)]);

  const hasOutage = outage !== undefined;
  const { commands } = session;
  const isUnfinished = commands.some(({ status, line }) => status !== 0 || line.includes('--detach'));
  if (isUnfinished || hasOutage) await session.runUnrecorded(`ruche stack wait ${session.project.stack}`);
  const mayContinue = hasOutage || commands.some(({ line }) => /^docker|^ruche (node|run)/.test(line));
  if (mayContinue) await cluster.sleep(SETTLE_MS);
  const visits = await visitors.stop();

  // Exit status 0 claims that the site works now, but an outage or another command can interfere.
  const timeoutMs = hasOutage ? RECOVERY_MS : SETTLE_MS;
  const isDownOnPurpose = commands.some(({ stops, status }) => stops && status === 0);
  const mayWait = hasOutage || (!isDownOnPurpose && (second !== undefined || !commands.at(-1)?.serves));
  const giveUpAt = cluster.now() + (mayWait ? timeoutMs : 0);
  let after = await observe(cluster, session.project);
  while (after.page === undefined && before.page !== undefined && cluster.now() < giveUpAt) {
    await cluster.sleep(5_000);
    after = await observe(cluster, session.project);
  }
  return { before, commands, visits, hasOverlap: second !== undefined, hasOutage, after };
}

async function cutPower(session: Session, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const [node, forMs] = [choose(random, session.cluster.nodes), choose(random, [3_000, 60_000])];
  await session.cluster.sleep(random.below(MAX_OVERLAP_DELAY_MS));
  session.note(`${node} loses power for ${forMs / 1_000} s`);
  await session.cluster.outage(node, forMs);
}

/** The site's owner, who writes a row every second, and an anonymous visitor without the password. */
class Visitors {
  readonly #visits: Promise<Visit>[] = [];
  readonly #loop: Promise<void>;
  #isStopped: boolean;

  constructor(session: Session, isSiteUp: boolean) {
    this.#isStopped = !isSiteUp;
    this.#loop = this.#keepVisiting(session);
  }

  async stop(): Promise<Visit[]> {
    this.#isStopped = true;
    await this.#loop;
    return await Promise.all(this.#visits);
  }

  async #keepVisiting(session: Session): Promise<void> {
    const { cluster } = session;
    const host = hostOf(session.project.stack);
    const visit = async (row: number) => {
      const [owner, anonymous] = await Promise.all([
        cluster.visit({ host, hasPassword: true, row }),
        cluster.visit({ host, hasPassword: false }),
      ]);
      return { row, owner, anonymous };
    };
    while (!this.#isStopped) {
      this.#visits.push(visit(session.nextRow()));
      await cluster.sleep(VISIT_INTERVAL_MS);
    }
  }
}

function describeSite({ after: { page, isGuarded, isPortOpen, isProtected } }: Turn): string {
  if (page === undefined) return 'the site is down';
  const { project, version, mode, key, entries } = page;
  const others = entries.filter((entry) => entry <= 0);
  const traits = [isGuarded && 'guarded', isPortOpen && 'open port', isProtected && 'protected'].filter(Boolean);
  const data = `${entries.length - others.length} rows, other entries [${others}]`;
  return [`${project} ${version} serves with MODE=${mode}, key ${key}, ${data}`, ...traits].join(', ');
}
