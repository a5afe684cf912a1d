import { vi } from 'vitest';
import { messageOf } from '../../../../src/base/index.ts';
import { log } from '../cluster.ts';
import { clockTime, longestOutage, type Period, type Release, repeatedItems, tally, type Usage } from '../verdicts.ts';
import type { Forge } from './forge.ts';
import type { Users } from './users.ts';
import {
  type Attachment,
  attribute,
  type FileState,
  fileState,
  type Interruption,
  type LossWindow,
} from './verdicts.ts';

export interface StepRecord extends Period {
  readonly title: string;
  readonly notes: readonly string[];
}

const READ_RETRIES = { timeout: 40_000, interval: 2_000 };

const seconds = (durationMs: number) => `${(durationMs / 1000).toFixed(1)} s`;

/** What has happened in a run, and what it has done to the data. */
export class Records {
  /** The test fails if there are any. */
  readonly problems: string[] = [];
  readonly steps: StepRecord[] = [];
  readonly interruptions: Interruption[] = [];
  readonly releases: Release[] = [];
  readonly usage = new Map<string, Usage>();
  /** These hosts got an empty disk during the run. */
  readonly replacedHosts = new Set<string>();
  /** What the current step may lose. The next comparison uses it up, so it excuses no later loss. */
  lossWindow: LossWindow | undefined;
  readonly #forge: Forge;
  readonly #users: Users;
  readonly #fileStates = new Map<Attachment, FileState>();
  readonly #lostRows = new Set<string>();
  #comparedRows = 0;
  #downloadedFiles = 0;
  #notes: string[] = [];

  constructor(forge: Forge, users: Users) {
    this.#forge = forge;
    this.#users = users;
  }

  /** Runs an action, and returns whether it has succeeded. An error becomes a problem, so that one long run shows all of them. */
  async check(title: string, action: () => unknown): Promise<boolean> {
    try {
      await action();
      return true;
    } catch (error) {
      this.addProblem(`${title}: ${messageOf(error)}`);
      return false;
    }
  }

  addProblem(problem: string): void {
    log(`PROBLEM: ${problem}`);
    this.problems.push(`${clockTime(Date.now())} ${problem}`);
  }

  /** Adds a line to the report of the current step. */
  note(text: string): void {
    log(text);
    this.#notes.push(text);
  }

  /** Runs a step, and then compares all rows and files that have been acknowledged so far. */
  async step(title: string, action: () => Promise<void>): Promise<void> {
    log(`step: ${title}`);
    const startedAt = Date.now();
    await this.check(title, action);
    await this.check('comparing the rows', () => this.#compareRows());
    await this.check('comparing the files', () => this.#compareFiles());
    this.steps.push({ title, startedAt, endedAt: Date.now(), notes: this.#notes });
    this.#notes = [];
  }

  async #compareRows(): Promise<void> {
    // The users keep writing, so the expected rows are copied before the stored ones are read.
    const expected = [...this.#users.issues, ...this.#users.attachments];
    const stored = await vi.waitFor(() => this.#forge.readRows(), READ_RETRIES);
    // Only the unique names count, because Gitea responds with the ID 0 if it cannot read back an issue that it has stored.
    const storedItems = new Set(stored.map(({ item }) => item));
    const missing = expected.filter(({ item }) => !storedItems.has(item));
    const newlyLost = missing.map(({ item }) => item).filter((item) => !this.#lostRows.has(item));
    for (const item of newlyLost) this.#lostRows.add(item);
    this.#comparedRows = expected.length;
    if (newlyLost.length > 0) this.addProblem(`${newlyLost.length} rows are lost, starting with ${newlyLost[0]}`);
    const repeated = repeatedItems(stored);
    if (repeated.length > 0) this.addProblem(`${repeated.length} rows are stored twice, starting with ${repeated[0]}`);
  }

  async #compareFiles(): Promise<void> {
    const expected = this.#expectedFiles();
    const digests = await vi.waitFor(() => this.#forge.readFiles(), READ_RETRIES);
    const byState = Map.groupBy(expected, (file) => fileState(file, digests.get(file.uuid), this.lossWindow));
    this.lossWindow = undefined;
    for (const [state, files] of byState) {
      for (const file of files) this.#fileStates.set(file, state);
      if (state === 'intact') continue;
      const times = files.map(({ acknowledgedAt }) => acknowledgedAt);
      const first = Math.min(...times);
      const text = `${files.length} files are ${state}: ${seconds(Math.max(...times) - first)} of uploads from ${clockTime(first)}`;
      this.note(text);
      if (state === 'corrupt' || state === 'lost outside a window') this.addProblem(text);
    }
  }

  #expectedFiles(): Attachment[] {
    return this.#users.attachments.filter((file) => (this.#fileStates.get(file) ?? 'intact') === 'intact');
  }

  /** Downloads each file that is not known to be lost. Rejects if Gitea does not serve one as it was uploaded. */
  async downloadFiles(): Promise<void> {
    for (const file of this.#expectedFiles()) {
      if ((await this.#users.download(file)) !== file.digest) throw new Error(`${file.item} has the wrong content`);
      this.#downloadedFiles++;
    }
  }

  report(): string[] {
    const { issues, attachments, failures } = this.#users;
    const acknowledged = issues.length + attachments.length;
    return [
      `Problems: ${this.problems.length}`,
      ...this.problems.map((problem) => `  ${problem}`),
      `Rows: ${acknowledged} acknowledged, ${this.#comparedRows} compared, ${this.#lostRows.size} lost`,
      `Files: ${attachments.length} acknowledged, ${this.#fileStates.size} compared, ${this.#downloadedFiles} downloaded at the end`,
      ...tally([...this.#fileStates.values()]),
      '  A missing file keeps its row, so Gitea lists an attachment that it cannot serve.',
      `Requests: ${failures.length} of ${acknowledged + failures.length} failed`,
      ...['failover', 'broken release', 'data rollback', 'neither'].map((kind) => {
        const { length } = failures.filter((failure) => attribute(failure, this.interruptions) === kind);
        return `${String(length).padStart(6)}  ${kind}`;
      }),
      'Steps, with the longest time without a new issue:',
      ...this.steps.flatMap((step) => this.#describeStep(step)),
    ];
  }

  #describeStep(step: StepRecord): string[] {
    const isInStep = (time: number) => step.startedAt <= time && time < step.endedAt;
    const issues = this.#users.issues.filter(({ acknowledgedAt }) => isInStep(acknowledgedAt));
    const failures = this.#users.failures.filter(({ endedAt }) => isInStep(endedAt));
    const causes = failures.map((failure) => `failed (${attribute(failure, this.interruptions)}): ${failure.cause}`);
    return [
      `  ${clockTime(step.startedAt)} ${step.title}: ${seconds(longestOutage(issues, step))}`,
      ...[...step.notes, ...tally(causes)].map((line) => `      ${line.trim()}`),
    ];
  }
}
