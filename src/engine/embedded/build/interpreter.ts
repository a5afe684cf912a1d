// Interprets a Dockerfile as Docker's classic builder does. All side effects go through `BuildBackend`.
import { messageOf, RucheError, unreachable } from '../../../base/index.ts';
import {
  type Change,
  CONFIG_INSTRUCTIONS,
  computeDigest,
  type Digest,
  encodeImageConfig,
  expand,
  hostPlatform,
  type ImageConfig,
  MAX_LAYERS,
  parseJsonList,
  type RunConfig,
  variablesOf,
} from '../../../images/index.ts';
import { inspectEnvironment } from '../spec/environment.ts';
import { BuildArguments } from './arguments.ts';
import { argsWithHeredocs, type Instruction, parseDockerfile, parseTrigger } from './dockerfile.ts';
import { buildError } from './errors.ts';
import type { BuildOptions } from './options.ts';
import { type CopyStep, flagValues, parseCopy, parseRun, type RunStep } from './steps.ts';

/** An image in the store, or the result of a step. */
export interface Snapshot {
  /** The digest of the configuration. It covers the whole history, so it is the cache's key for everything before a step. */
  readonly id: Digest;
  readonly config: ImageConfig;
  /** Whether this is a base image that no step has changed. */
  readonly isStored: boolean;
}

export interface StepResult {
  /** An RFC 3339 timestamp. */
  readonly created: string;
  /** Absent if the step changed no file. */
  readonly diffId?: Digest | undefined;
}

/** Creates the layer of a step, if it changes a file. */
export type MakeLayer = () => Promise<Digest | undefined>;

export interface BuildBackend {
  print(line: string): void;
  /** Returns a local image, after pulling it if necessary. `platform` may be empty. */
  image(name: string, platform: string): Promise<Snapshot>;
  /** Returns the cached result of a step, or performs it. `inputs` is JSON with everything that the result depends on. */
  cached(inputs: unknown, makeLayer?: MakeLayer): Promise<StepResult>;
  run(layers: readonly Digest[], step: RunStep): Promise<Digest | undefined>;
  /** Reads the sources. `checksum` covers the files that the step would write, except for their times. */
  prepareCopy(layers: readonly Digest[], step: CopyStep): Promise<{ checksum: Digest; makeLayer: MakeLayer }>;
}

type Options = Pick<BuildOptions, 'args' | 'labels' | 'target'>;

interface StageSource {
  readonly from: Instruction;
  readonly image: string;
  /** The lowercase name, or an empty string. */
  readonly name: string;
  readonly instructions: Instruction[];
}

/** Builds the stages up to the target, and returns the last one's result. */
export async function interpret(dockerfile: string, options: Options, backend: BuildBackend): Promise<Snapshot> {
  const { globals, stages } = splitStages(parseDockerfile(dockerfile), options.target);
  const stepCount = stages.reduce((sum, { instructions }) => sum + 1 + instructions.length, globals.length);
  let stepNumber = 0;
  const step = <T>(instruction: Instruction, perform: () => T | Promise<T>): Promise<T> => {
    backend.print(`Step ${++stepNumber}/${stepCount} : ${instruction.text}`);
    return explainFailure(instruction, perform);
  };
  const args = new BuildArguments(options.args);
  for (const instruction of globals) await step(instruction, () => args.declare(instruction, args.global));
  const finished: Array<{ readonly name: string; readonly result: Snapshot }> = [];
  const findImage = async (name: string, platform = ''): Promise<Snapshot> => {
    if (name === '') throw new Error('the image name is empty');
    const stage = finished.find((each) => each.name === name.toLowerCase());
    return stage?.result ?? (name === 'scratch' ? scratch() : await backend.image(name, platform));
  };
  const findSource = async (name: string): Promise<Snapshot> => {
    const isUnfinished = stages.slice(finished.length).some((stage) => stage.name === name.toLowerCase());
    if (!/^\d+$/.test(name) && !(isUnfinished && name !== '')) return await findImage(name);
    const stage = finished[Number(name)];
    if (stage === undefined) throw new Error(`--from=${name} does not refer to an earlier stage`);
    return stage.result;
  };
  for (const source of stages) {
    const { from } = source;
    const stage = await step(from, async () => {
      const [platform] = flagValues(from, 'platform', args.global);
      const base = await findImage(expand(source.image, args.global, from.escapeCharacter), platform);
      const started = new Stage(base, args, backend, findSource);
      await started.runTriggers();
      return started;
    });
    for (const instruction of source.instructions) await step(instruction, () => stage.execute(instruction));
    if (source === stages.at(-1)) await stage.addLabels(options.labels);
    finished.push({ name: source.name, result: stage.result });
  }
  if (args.unused.length > 0)
    backend.print(`[Warning] One or more build-args [${args.unused.join(' ')}] were not consumed`);
  const result = finished.at(-1)?.result;
  if (result === undefined || result.id === scratch().id)
    throw buildError('build-failed', { reason: 'No image was generated. Is your Dockerfile empty?' });
  return result;
}

function splitStages(instructions: readonly Instruction[], target: string) {
  const fail = (reason: string) => buildError('build-failed', { reason });
  const globals: Instruction[] = [];
  const stages: StageSource[] = [];
  for (const instruction of instructions) {
    const { keyword, args, text } = instruction;
    if (keyword === 'ONBUILD') parseTrigger(argsWithHeredocs(instruction));
    if (keyword !== 'FROM') {
      if (stages.length === 0 && keyword !== 'ARG') throw fail(`${text}: only ARG can precede the first FROM`);
      (stages.at(-1)?.instructions ?? globals).push(instruction);
      continue;
    }
    const [, image, alias = ''] = /^(\S+)(?:\s+as\s+([a-z][\w.-]*))?$/i.exec(args) ?? [];
    if (image === undefined)
      throw fail(`${text}: expected FROM IMAGE [AS NAME], with a name that starts with a letter`);
    const name = alias.toLowerCase();
    if (name !== '' && stages.some((stage) => stage.name === name))
      throw fail(`${text}: the stage name is already used`);
    stages.push({ from: instruction, image, name, instructions: [] });
  }
  if (target === '') return { globals, stages };
  const last = stages.findIndex(({ name }) => name === target);
  if (last < 0) throw fail(`failed to reach build target ${target} in Dockerfile`);
  return { globals, stages: stages.slice(0, last + 1) };
}

/** Adds the instruction to the message of an error, unless the error already says enough. */
async function explainFailure<T>({ text }: Instruction, perform: () => T | Promise<T>): Promise<T> {
  try {
    return await perform();
  } catch (cause) {
    const complete = ['build-failed', 'build-unsupported', 'build-command-failed'];
    if (cause instanceof RucheError && complete.includes(cause.code)) throw cause;
    throw buildError('build-failed', { reason: `${text}: ${messageOf(cause)}`, cause });
  }
}

function toSnapshot(config: ImageConfig): Snapshot {
  return { id: computeDigest(encodeImageConfig(config)), config, isStored: false };
}

function scratch(): Snapshot {
  return toSnapshot({ ...hostPlatform(), run: {}, diffIds: [], history: [] });
}

/** The stage that is being built. */
class Stage {
  #result: Snapshot;
  /** The configuration that the next step records. */
  #run: RunConfig;
  #author: string | undefined;
  /** `ENTRYPOINT` clears only an inherited command. */
  #hasOwnCommand = false;
  readonly #triggers: readonly string[];
  readonly #args: BuildArguments;
  readonly #backend: BuildBackend;
  readonly #findSource: (name: string) => Promise<Snapshot>;

  constructor(
    base: Snapshot,
    args: BuildArguments,
    backend: BuildBackend,
    findSource: (name: string) => Promise<Snapshot>,
  ) {
    const { OnBuild = [], ...inherited } = base.config.run;
    this.#result = base;
    this.#run = { ...inherited, Env: inspectEnvironment(inherited.Env ?? [], []) };
    this.#triggers = OnBuild;
    this.#args = args;
    this.#backend = backend;
    this.#findSource = findSource;
    args.beginStage();
  }

  get result(): Snapshot {
    return this.#result;
  }

  async runTriggers(): Promise<void> {
    for (const instruction of this.#triggers.map(parseTrigger)) {
      this.#backend.print(`# Executing build trigger: ${instruction.text}`);
      await explainFailure(instruction, () => this.execute(instruction));
    }
  }

  async addLabels(labels: BuildOptions['labels']): Promise<void> {
    const pairs = Object.entries(labels).map(([name, value]) => `${name}=${value}`);
    if (pairs.length === 0) return;
    this.#run = { ...this.#run, Labels: { ...this.#run.Labels, ...labels } };
    await this.#commit(`/bin/sh -c #(nop)  LABEL ${pairs.join(' ')}`);
  }

  async execute(instruction: Instruction): Promise<void> {
    const { keyword, args, escapeCharacter, text } = instruction;
    // As in the classic builder, a variable of the image hides an argument, whichever comes first.
    const variables = new Map([...this.#args.proxies, ...this.#args.declared, ...variablesOf(this.#run)]);
    const change: Change = { args: argsWithHeredocs(instruction), config: this.#run, variables, escapeCharacter };
    const createdBy = `/bin/sh -c #(nop)  ${text}`;
    switch (keyword) {
      case 'RUN':
        return await this.#runCommand(parseRun(instruction, change));
      case 'COPY':
      case 'ADD': {
        const step = parseCopy(instruction, change);
        const [name] = flagValues(instruction, 'from', new Map([...this.#args.global, ...variables]));
        if (name === undefined) return await this.#copy(createdBy, step);
        const { config } = await this.#findSource(name);
        return await this.#copy(createdBy, { ...step, from: { name, layers: config.diffIds } });
      }
      case 'WORKDIR': {
        const { WorkingDir } = CONFIG_INSTRUCTIONS.WORKDIR(change);
        this.#run = { ...this.#run, WorkingDir };
        return await this.#copy(createdBy, { sources: [], destination: WorkingDir, unpacksArchives: false });
      }
      case 'FROM':
        throw new Error('FROM starts a new stage');
      case 'ARG':
        this.#args.declare(instruction, variables);
        break;
      case 'MAINTAINER':
        this.#author = args;
        break;
      case 'SHELL': {
        const Shell = parseJsonList(args);
        if (Shell === undefined || Shell.length === 0)
          throw new Error('SHELL requires the arguments to be in JSON form');
        this.#run = { ...this.#run, Shell };
        break;
      }
      case 'CMD':
        this.#run = { ...this.#run, ...CONFIG_INSTRUCTIONS.CMD(change) };
        this.#hasOwnCommand ||= args !== '';
        break;
      case 'ENTRYPOINT': {
        const { Cmd: _inherited, ...withoutCommand } = this.#run;
        this.#run = {
          ...(this.#hasOwnCommand ? this.#run : withoutCommand),
          ...CONFIG_INSTRUCTIONS.ENTRYPOINT(change),
        };
        break;
      }
      case 'HEALTHCHECK': {
        // The classic builder keeps the earlier values of the options that the instruction omits.
        const Healthcheck = { ...this.#run.Healthcheck, ...CONFIG_INSTRUCTIONS.HEALTHCHECK(change).Healthcheck };
        this.#run = { ...this.#run, Healthcheck };
        break;
      }
      case 'ENV':
      case 'EXPOSE':
      case 'LABEL':
      case 'ONBUILD':
      case 'STOPSIGNAL':
      case 'USER':
      case 'VOLUME':
        this.#run = { ...this.#run, ...CONFIG_INSTRUCTIONS[keyword](change) };
        break;
      default:
        return unreachable(keyword);
    }
    await this.#commit(createdBy);
  }

  async #runCommand(step: Omit<RunStep, 'config'>): Promise<void> {
    const own = variablesOf(this.#run);
    const entries = (variables: Change['variables']) =>
      [...variables].filter(([name]) => !own.has(name)).map(([name, value]) => `${name}=${value}`);
    const declared = entries(this.#args.declared).sort();
    const config = { ...this.#run, Env: [...(this.#run.Env ?? []), ...entries(this.#args.proxies), ...declared] };
    const prefix = declared.length === 0 ? [] : [`|${declared.length}`, ...declared];
    const { diffIds } = this.#result.config;
    const makeLayer = () => this.#backend.run(diffIds, { ...step, config });
    await this.#commit([...prefix, ...step.command].join(' '), [step, declared], makeLayer);
  }

  async #copy(createdBy: string, step: CopyStep): Promise<void> {
    const { checksum, makeLayer } = await this.#backend.prepareCopy(this.#result.config.diffIds, step);
    await this.#commit(createdBy, checksum, makeLayer);
  }

  /** Records a step. `inputs` is what its layer depends on, apart from the earlier steps and the configuration. */
  async #commit(createdBy: string, inputs?: unknown, makeLayer?: MakeLayer): Promise<void> {
    const { id, config } = this.#result;
    const { created, diffId } = await this.#backend.cached([id, createdBy, this.#run, inputs], makeLayer);
    const diffIds = diffId === undefined ? config.diffIds : [...config.diffIds, diffId];
    if (diffIds.length > MAX_LAYERS) throw new Error(`the image would have more than ${MAX_LAYERS} layers`);
    const author = this.#author === undefined ? {} : { author: this.#author };
    const history = [...config.history, { created, createdBy, ...author, isEmptyLayer: diffId === undefined }];
    const { author: _author, comment: _comment, ...inherited } = config;
    this.#result = toSnapshot({ ...inherited, ...author, created, run: this.#run, diffIds, history });
  }
}
