// Performs the plan of a Dockerfile. All side effects go through `BuildBackend`.
import { assert } from '../../../base/index.ts';
import { buildError, computeDigest, type Digest, explainFailure, MAX_LAYERS } from '../../../images/index.ts';
import {
  type FindImage,
  type PlannedStep,
  type PlanOptions,
  planBuild,
  type Snapshot,
  Stage,
  toSnapshot,
} from './plan.ts';
import type { FileStep } from './steps.ts';

export interface StepResult {
  /** An RFC 3339 timestamp. */
  readonly created: string;
  /** Absent if the step changed no file. */
  readonly diffId?: Digest | undefined;
}

/** Creates the layer of a step, if it changes a file. */
export type MakeLayer = () => Promise<Digest | undefined>;

/** The layers of the stages and images that a step names. */
export type SourceLayers = ReadonlyMap<string, readonly Digest[]>;

export interface PreparedStep {
  /** JSON with everything that the layer depends on, apart from the earlier steps. */
  readonly inputs: unknown;
  readonly makeLayer: MakeLayer;
}

export interface BuildBackend {
  print(line: string): void;
  image: FindImage;
  /** Returns the cached result of a step, or performs it. `inputs` is JSON with everything that the result depends on. */
  cached(inputs: unknown, makeLayer?: MakeLayer): Promise<StepResult>;
  /** Reads the files that a step on top of `layers` copies or mounts. */
  prepare(layers: readonly Digest[], step: FileStep, sources: SourceLayers): Promise<PreparedStep>;
}

interface State {
  readonly image: Snapshot;
  /** Identifies the file steps so far. As in BuildKit, an instruction such as `LABEL` does not make later steps run again. */
  readonly filesKey: string;
}

/** Builds the target and the stages that it needs, and returns the target's result. */
export async function interpret(dockerfile: string, options: PlanOptions, backend: BuildBackend): Promise<Snapshot> {
  const plan = await planBuild(dockerfile, options, (name, platform) => backend.image(name, platform));
  const stepCount = plan.stages.reduce((sum, { steps }) => sum + 1 + steps.length, 0);
  let stepNumber = 0;
  const announce = (text: string) => backend.print(`Step ${++stepNumber}/${stepCount} : ${text}`);
  const finished = new Map<Stage, State>();
  const stateOf = (source: Stage | Snapshot): State => {
    if (!(source instanceof Stage)) return { image: source, filesKey: source.config.diffIds.join() };
    const state = finished.get(source);
    assert(state !== undefined, 'a stage is used before it is built');
    return state;
  };
  for (const stage of plan.stages) {
    announce(stage.from.text);
    let state = stateOf(stage.base);
    for (const step of stage.steps) {
      announce(step.instruction.text);
      const sources = new Map([...step.sources].map(([name, source]) => [name, stateOf(source).image.config.diffIds]));
      state = await explainFailure(step.instruction, () => performStep(backend, state, step, sources));
    }
    finished.set(stage, state);
  }
  if (plan.unusedArguments.length > 0)
    backend.print(`[Warning] One or more build-args [${plan.unusedArguments.join(' ')}] were not consumed`);
  const { image } = stateOf(plan.target);
  if (!image.isStored && image.config.history.length === 0)
    throw buildError('build-failed', { reason: 'No image was generated. Is your Dockerfile empty?' });
  return image;
}

async function performStep(
  backend: BuildBackend,
  { image, filesKey }: State,
  step: PlannedStep,
  sources: SourceLayers,
): Promise<State> {
  if (step.files === undefined) {
    // The cache supplies the time, so that an unchanged build has the same image ID.
    const result = await backend.cached([image.id, step.instruction.text, step.config]);
    return { image: withStep(image, step, result), filesKey };
  }
  const { inputs, makeLayer } = await backend.prepare(image.config.diffIds, step.files, sources);
  const result = await backend.cached([filesKey, inputs], makeLayer);
  const nextKey = computeDigest(Buffer.from(JSON.stringify([filesKey, inputs, result])));
  return { image: withStep(image, step, result), filesKey: nextKey };
}

function withStep({ config }: Snapshot, step: PlannedStep, { created, diffId }: StepResult): Snapshot {
  const diffIds = diffId === undefined ? config.diffIds : [...config.diffIds, diffId];
  if (diffIds.length > MAX_LAYERS) throw new Error(`the image would have more than ${MAX_LAYERS} layers`);
  const author = step.author === undefined ? {} : { author: step.author };
  const entry = { created, createdBy: step.instruction.text, isEmptyLayer: diffId === undefined };
  const { comment: _comment, ...inherited } = config;
  return toSnapshot({
    ...inherited,
    ...author,
    created,
    run: step.config,
    diffIds,
    history: [...config.history, entry],
  });
}
