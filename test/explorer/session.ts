/** A developer with a project: the files, the commands that they have typed, and the transcript. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Random } from '../../src/base/index.ts';
import type { Cluster, Invocation, Outcome } from './cluster.ts';
import { readConfiguration } from './observe.ts';
import { chance, type Project, projectFiles } from './project.ts';
import type { Command, Intent, Memory } from './record.ts';

/** Fixed names and times give a commit the same ID in every run. */
const GIT_VARIABLES = {
  PATH: process.env.PATH,
  GIT_CONFIG_GLOBAL: '/dev/null',
  GIT_AUTHOR_DATE: '2026-01-01T00:00:00Z',
  GIT_COMMITTER_DATE: '2026-01-01T00:00:00Z',
};

export interface RunOptions extends Intent, Partial<Omit<Invocation, 'line'>> {}

/** An entry of the transcript. A failure prints the typed lines, and the output only of the last turn. */
export interface Entry {
  readonly typed: string;
  readonly output?: string;
}

/** A time at which the user has taken a snapshot, and the rows that were acknowledged before it. */
export interface SavedState {
  readonly time: number;
  readonly rows: ReadonlySet<number>;
}

export class Session {
  readonly cluster: Cluster;
  /** The directory that has all checkouts. */
  readonly root: string;
  readonly directory: string;
  readonly neighborStack: string;
  readonly transcript: Entry[] = [];
  /** The commands of the current turn. */
  commands: Command[] = [];
  memory: Memory;
  project: Project;
  /** The value that `ruche env set` has stored. It is `unknown` after commands that may or may not have kept it. */
  storedMode: string | undefined;
  readonly savedStates: SavedState[] = [];
  /** The rows at the time when the stack was last removed with its volumes. */
  trashedRows: ReadonlySet<number> | undefined;
  commitCount = 0;
  hasStoppedSite = false;
  #serial = 1;
  #row = 0;
  #committed = '';

  constructor(cluster: Cluster, root: string, project: Project, memory: Memory) {
    this.cluster = cluster;
    this.root = root;
    this.project = project;
    this.memory = memory;
    this.directory = join(root, 'laptop', project.stack);
    this.neighborStack = `${project.stack}-blog`;
  }

  nextRow(): number {
    return ++this.#row;
  }

  /** Returns a number that no version or value has had. */
  nextSerial(): number {
    return ++this.#serial;
  }

  note(text: string): void {
    this.transcript.push({ typed: `# ${text}` });
  }

  /** Changes the project, and notes how. */
  edit(project: Project): void {
    const changes = Object.entries(project).filter(([key, value]) => this.project[key as keyof Project] !== value);
    if (changes.length > 0) this.note(`edit: ${changes.map(([key, value]) => `${key}=${value}`).join(' ')}`);
    this.project = project;
  }

  /** Writes the project's files, commits them if it uses Git, and provides its images. */
  async save(): Promise<void> {
    const { '.env': _ignored, ...tracked } = await this.write(this.directory, this.project);
    if (!this.project.usesGit || JSON.stringify(tracked) === this.#committed) return;
    if (this.commitCount++ === 0) this.createRepository(this.directory);
    else this.git(this.directory, 'commit', '--all', '--message', `Change ${this.commitCount}`);
    this.#committed = JSON.stringify(tracked);
  }

  async write(directory: string, project: Project): Promise<Record<string, string>> {
    const files = projectFiles(project);
    mkdirSync(directory, { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    for (const version of ['1', project.version]) await this.cluster.addImage(version);
    return files;
  }

  createRepository(directory: string): void {
    this.git(directory, 'init', '--template=', '--initial-branch=main');
    this.git(directory, 'add', '.');
    this.git(directory, 'commit', '--message', 'Start');
  }

  git(directory: string, ...words: readonly string[]): void {
    const identity = ['-c', 'user.name=Developer', '-c', 'user.email=developer@example.com'];
    execFileSync('git', [...identity, '-c', 'maintenance.auto=false', ...words], {
      cwd: directory,
      env: GIT_VARIABLES,
      stdio: 'pipe',
    });
  }

  /** Returns a new directory with the name of the project's folder, on another imaginary machine. */
  newDirectory(machine: string): string {
    const directory = join(this.root, `${machine}${this.nextSerial()}`, this.project.stack);
    mkdirSync(directory, { recursive: true });
    return directory;
  }

  /** Returns a second checkout, which lacks the files that Git ignores. */
  clone(): string {
    const directory = this.newDirectory('colleague');
    cpSync(this.directory, directory, { recursive: true });
    if (this.project.usesGit) rmSync(join(directory, '.env'));
    return directory;
  }

  /** Runs a command, and adds it to the turn. */
  async run(line: string, options: RunOptions = {}, dryRun?: Command['dryRun']): Promise<Command> {
    const invocation = this.#invocationOf(line, options);
    this.hasStoppedSite ||= options.stops === true;
    const command = { ...options, ...invocation, ...(await this.#type(invocation)), ...(dryRun && { dryRun }) };
    this.commands.push(command);
    return command;
  }

  /** Like `run`, for a command that shows a plan. Sometimes the user looks at a dry run first. */
  async runPlanned(random: Random, line: string, options: RunOptions = {}): Promise<Command> {
    if (options.isRehearsed || !chance(random, 20)) return await this.run(line, options);
    const before = await readConfiguration(this.cluster, this.project.stack);
    const outcome = await this.#type(this.#invocationOf(`${line} --dry-run`, { ...options, killAfterMs: undefined }));
    const after = await readConfiguration(this.cluster, this.project.stack);
    return await this.run(line, options, { ...outcome, hasChangedStack: before.text !== after.text });
  }

  /** Runs a command that only reads or waits. It is not part of the transcript. */
  runUnrecorded(line: string): Promise<Outcome> {
    return this.cluster.run(this.#invocationOf(line, {}));
  }

  #invocationOf(line: string, options: RunOptions): Invocation {
    const { directory = this.directory, user = 'admin', variables = {}, killAfterMs } = options;
    return { line, directory, user, variables, killAfterMs };
  }

  async #type(invocation: Invocation): Promise<Outcome> {
    const { line, directory, user, variables } = invocation;
    const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value} `);
    const typed = `${user}@${relative(this.root, directory)}$ ${assignments.join('')}${line}`;
    const at = this.transcript.push({ typed }) - 1;
    const outcome = await this.cluster.run(invocation);
    this.transcript[at] = { typed: `${typed}  # exit ${outcome.status}`, output: outcome.output };
    return outcome;
  }
}
