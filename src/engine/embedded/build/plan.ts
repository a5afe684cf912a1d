// Decides what a Dockerfile means, with BuildKit as the reference. No step runs until the whole plan exists.
import { posix } from 'node:path';
import { unreachable } from '../../../base/index.ts';
import {
  argsWithHeredocs,
  BuildArguments,
  buildError,
  type Change,
  CONFIG_INSTRUCTIONS,
  computeDigest,
  type Digest,
  encodeImageConfig,
  expand,
  explainFailure,
  hostPlatform,
  type ImageConfig,
  type Instruction,
  parseDockerfile,
  parseJsonList,
  parseTrigger,
  platformRank,
  type RunConfig,
  type StageSource,
  splitStages,
  variablesOf,
} from '../../../images/index.ts';
import { commandOf } from '../../../model/index.ts';
import { inspectEnvironment } from '../spec/environment.ts';
import type { BuildOptions } from './options.ts';
import { type FileStep, flagValues, parseCopy, parseRun, type RunStep, sourceNames } from './steps.ts';

/** The plan has a configuration for each step, so these limits bound its memory. */
const MAX_STEPS = 2000;
const MAX_PLAN_CHARACTERS = 64 * 1024 * 1024;

/** An image in the store, or the result of a step. */
export interface Snapshot {
  /** The digest of the configuration. */
  readonly id: Digest;
  readonly config: ImageConfig;
  /** Whether this is a base image that no step has changed. */
  readonly isStored: boolean;
}

export interface PlannedStep {
  readonly instruction: Pick<Instruction, 'text' | 'location'>;
  /** The image's configuration after the step. */
  readonly config: RunConfig;
  readonly author: string | undefined;
  /** Absent if the step changes only the configuration. */
  readonly files?: FileStep | undefined;
  /** The stages and images that `files` names. */
  readonly sources: ReadonlyMap<string, Stage | Snapshot>;
}

export interface Plan {
  /** The stages that the target needs, each after those that it uses. */
  readonly stages: readonly Stage[];
  readonly target: Stage;
  readonly unusedArguments: readonly string[];
}

export interface PlanOptions extends Pick<BuildOptions, 'args' | 'labels' | 'target' | 'hostConfig'> {
  readonly secretIds: readonly string[];
}

/** Returns a local image, after pulling it if necessary. `platform` may be empty. */
export type FindImage = (name: string, platform: string) => Promise<Snapshot>;

/** @throws {RucheError} `build-failed`, with the line of an instruction that is invalid or unsupported. */
export async function planBuild(dockerfile: string, options: PlanOptions, findImage: FindImage): Promise<Plan> {
  const { globals, stages } = splitStages(parseDockerfile(dockerfile));
  if (stages.length === 0) throw buildError('build-failed', { reason: 'the Dockerfile has no FROM instruction' });
  const source = stages.findLast(({ name }) => options.target === '' || name === options.target);
  if (source === undefined)
    throw buildError('build-failed', { reason: `failed to reach build target ${options.target} in Dockerfile` });
  const args = new BuildArguments(options.args, source.name);
  for (const instruction of globals) await explainFailure(instruction, () => args.declare(instruction, args.global));
  const planner = new Planner(stages, args, options, findImage);
  const target = await planner.plan(source);
  target.addLabels(options.labels);
  return { stages: [...planner.planned.values()], target, unusedArguments: args.unused };
}

export function toSnapshot(config: ImageConfig): Snapshot {
  return { id: computeDigest(encodeImageConfig(config)), config, isStored: false };
}

/** Plans each stage when another one first refers to it. References lead only to earlier stages, so there are no cycles. */
class Planner {
  readonly planned = new Map<StageSource, Stage>();
  readonly #sources: readonly StageSource[];
  readonly #args: BuildArguments;
  readonly #options: PlanOptions;
  readonly #findImage: FindImage;
  #steps = 0;
  #characters = 0;

  constructor(sources: readonly StageSource[], args: BuildArguments, options: PlanOptions, findImage: FindImage) {
    this.#sources = sources;
    this.#args = args;
    this.#options = options;
    this.#findImage = findImage;
  }

  async plan(source: StageSource): Promise<Stage> {
    const known = this.planned.get(source);
    if (known !== undefined) return known;
    const { from } = source;
    const { global } = this.#args;
    const earlier = this.#sources.slice(0, this.#sources.indexOf(source));
    const base = await explainFailure(from, () => {
      this.#checkLimits(from);
      const [platform] = flagValues(from, 'platform', global);
      return this.#find(expand(source.image, global, from.escapeCharacter), earlier, platform);
    });
    const stage = new Stage(from, base, this.#args);
    const triggers = stage.triggers.map((trigger) => parseTrigger(trigger, `${from.location}, ONBUILD trigger`));
    for (const instruction of [...triggers, ...source.instructions])
      await explainFailure(instruction, () => this.#addStep(stage, instruction, earlier));
    this.planned.set(source, stage);
    return stage;
  }

  async #addStep(stage: Stage, instruction: Instruction, earlier: readonly StageSource[]): Promise<void> {
    const files = stage.apply(instruction);
    if (files?.kind === 'run') this.#checkRunnable(files, stage.image.config);
    const sources = new Map<string, Stage | Snapshot>();
    for (const name of files ? sourceNames(files) : []) sources.set(name, await this.#findSource(name, earlier));
    this.#checkLimits([stage.config, files]);
    stage.steps.push({ instruction, config: stage.config, author: stage.author, files, sources });
  }

  #checkLimits(step: unknown): void {
    this.#characters += JSON.stringify(step).length;
    if (++this.#steps > MAX_STEPS) throw new Error(`the build has more than ${MAX_STEPS} steps`);
    if (this.#characters > MAX_PLAN_CHARACTERS) throw new Error('the variables and labels of the build are too large');
  }

  #checkRunnable({ network, mounts }: RunStep, image: ImageConfig): void {
    const { hostConfig, secretIds } = this.#options;
    const host = hostPlatform();
    const architecture = image.architecture === '386' ? 'amd64' : image.architecture;
    if (platformRank({ os: host.os, architecture }, host) === undefined)
      throw buildError('build-unsupported', { what: 'RUN in an image for another architecture' });
    // Only the user can give a step the node's network. A trigger of a base image must not take it.
    if (network === 'host' && hostConfig.NetworkMode !== 'host')
      throw buildError('build-unsupported', { what: 'RUN --network=host in a build whose network is not "host"' });
    for (const mount of mounts)
      if (mount.kind === 'secret' && mount.isRequired && !secretIds.includes(mount.id))
        throw new Error(
          `the secret ${mount.id} is required: add it to build.secrets, and build with ${commandOf({ Kind: 'deploy' })}`,
        );
  }

  async #find(name: string, earlier: readonly StageSource[], platform = ''): Promise<Stage | Snapshot> {
    if (name === '') throw new Error('the image name is empty');
    const source = earlier.findLast((each) => each.name === name.toLowerCase());
    if (source !== undefined) return await this.plan(source);
    if (name === 'scratch') return toSnapshot({ ...hostPlatform(), run: {}, diffIds: [], history: [] });
    return await this.#findImage(name, platform);
  }

  /** Unlike `FROM`, `--from` accepts an index, and the name of a later stage does not stand for an image. */
  async #findSource(name: string, earlier: readonly StageSource[]): Promise<Stage | Snapshot> {
    const hasName = (source: StageSource) => name !== '' && source.name === name.toLowerCase();
    const isIndex = /^\d+$/.test(name);
    if (!isIndex && !this.#sources.some(hasName)) return await this.#find(name, []);
    const source = isIndex ? earlier[Number(name)] : earlier.findLast(hasName);
    if (source === undefined) throw new Error(`--from=${name} does not refer to an earlier stage`);
    return await this.plan(source);
  }
}

/** The steps of a stage, and its settings after the last one. */
export class Stage {
  readonly from: Instruction;
  readonly base: Stage | Snapshot;
  /** The image at the start of the chain of base stages. */
  readonly image: Snapshot;
  readonly triggers: readonly string[];
  readonly steps: PlannedStep[] = [];
  config: RunConfig;
  author: string | undefined;
  /** `ARG` and `ENV` share one scope, in which the later instruction wins. A stage inherits that of its base stage. */
  readonly #variables: Map<string, string>;
  readonly #args: BuildArguments;
  /** `ENTRYPOINT` clears only an inherited command. */
  #hasOwnCommand = false;

  constructor(from: Instruction, base: Stage | Snapshot, args: BuildArguments) {
    const isStage = base instanceof Stage;
    const { OnBuild = [], ...inherited } = isStage ? base.config : base.config.run;
    this.from = from;
    this.base = base;
    this.image = isStage ? base.image : base;
    this.triggers = OnBuild;
    this.config = { ...inherited, Env: inspectEnvironment(inherited.Env ?? [], []) };
    this.author = isStage ? base.author : base.config.author;
    // At the start of a stage, the image's variables win again.
    this.#variables = new Map([...(isStage ? base.#variables : []), ...variablesOf(this.config)]);
    this.#args = args;
  }

  addLabels(labels: BuildOptions['labels']): void {
    const pairs = Object.entries(labels).map(([name, value]) => `${name}=${value}`);
    if (pairs.length === 0) return;
    this.#set({ Labels: { ...this.config.Labels, ...labels } });
    const instruction = { text: `LABEL ${pairs.join(' ')}`, location: '--label' };
    this.steps.push({ instruction, config: this.config, author: this.author, sources: new Map() });
  }

  /** Applies an instruction to the settings, and returns what it does to the files. */
  apply(instruction: Instruction): FileStep | undefined {
    const { keyword, args, escapeCharacter } = instruction;
    const variables = this.#variables;
    const change: Change = { args: argsWithHeredocs(instruction), config: this.config, variables, escapeCharacter };
    switch (keyword) {
      case 'RUN':
        return parseRun(instruction, change);
      case 'COPY':
      case 'ADD': {
        const [from] = flagValues(instruction, 'from', new Map([...this.#args.global, ...variables]));
        return { ...parseCopy(instruction, change), from };
      }
      case 'WORKDIR': {
        const path = expand(args, variables, escapeCharacter);
        const destination = posix.resolve('/', this.config.WorkingDir ?? '/', path);
        this.#set({ WorkingDir: path.startsWith('/') ? posix.normalize(path) : destination });
        return { kind: 'copy', sources: [], destination, owner: this.config.User };
      }
      case 'FROM':
        throw new Error('FROM starts a new stage');
      case 'ARG':
        this.#args.declare(instruction, variables);
        break;
      case 'ENV': {
        const assigned = CONFIG_INSTRUCTIONS.ENV({ ...change, config: {} });
        this.#set(CONFIG_INSTRUCTIONS.ENV(change));
        for (const [name, value] of variablesOf(assigned)) variables.set(name, value);
        break;
      }
      case 'MAINTAINER':
        this.author = args;
        break;
      case 'SHELL': {
        const Shell = parseJsonList(args);
        if (Shell === undefined || Shell.length === 0)
          throw new Error('SHELL requires the arguments to be in JSON form');
        this.#set({ Shell });
        break;
      }
      case 'CMD':
        this.#set(CONFIG_INSTRUCTIONS.CMD(change));
        this.#hasOwnCommand = true;
        break;
      case 'ENTRYPOINT': {
        const { Cmd: _inherited, ...withoutCommand } = this.config;
        if (!this.#hasOwnCommand) this.config = withoutCommand;
        this.#set(CONFIG_INSTRUCTIONS.ENTRYPOINT(change));
        break;
      }
      case 'EXPOSE':
      case 'HEALTHCHECK':
      case 'LABEL':
      case 'ONBUILD':
      case 'STOPSIGNAL':
      case 'USER':
      case 'VOLUME':
        this.#set(CONFIG_INSTRUCTIONS[keyword](change));
        break;
      default:
        return unreachable(keyword);
    }
    return undefined;
  }

  #set(fields: Partial<RunConfig>): void {
    this.config = { ...this.config, ...fields };
  }
}
