// The browser translates Compose files with the code of `ruche deploy`, so a manager never parses YAML.

import {
  formatDiagnostic,
  locateProject,
  type MemoryFile,
  memoryFiles,
  type ProjectEdits,
  type Redeployment,
  redeploymentOf,
} from '../../src/compose/index.ts';
import type { DeployedCheckout } from '../../src/contract/index.ts';
import { withOmissions } from '../../src/contract/wording/stacks.ts';
import { send, v1 } from './api.ts';
import { fetchPlan, type StackChange } from './stacks.ts';
import type { Plan } from './types.ts';

const COMPOSE_FILE = 'compose.yaml';

/** A file that the Compose file refers to, such as `.env` or a secret. */
export interface DraftFile {
  readonly id: number;
  /** Relative to the Compose file. */
  readonly path: string;
  /** A file from the disk keeps its bytes, because a text field would change line breaks and binary data. */
  readonly content: string | Uint8Array;
  /** A browser cannot see permissions. A bind mount of a private file becomes a secret instead of a config. */
  readonly isPrivate: boolean;
  /** Whether it is one of the texts that the running revision has stored. */
  readonly isStored?: boolean;
}

/** The options of `ruche deploy` that its messages can recommend. */
export interface DraftOptions {
  readonly profiles: string;
  readonly trust: string;
  readonly allowsEmptyVolumes: boolean;
  readonly skipsSnapshots: boolean;
}

export interface Draft {
  /** If it is empty, the Compose file must have the key `name`. */
  readonly name: string;
  readonly compose: string;
  readonly files: readonly DraftFile[];
  readonly options: DraftOptions;
  /** The stored Compose files that the draft has started from, in their order. `compose` is the first one. */
  readonly storedFiles?: readonly string[];
}

/** A change that is ready to be applied, with what the user should read first. */
export interface Proposal {
  readonly change: StackChange;
  readonly plan: Plan;
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

let lastFileId = 0;
export const draftFile = (path: string, content: DraftFile['content']): DraftFile => ({
  id: ++lastFileId,
  path,
  content,
  isPrivate: false,
});

export const readDeployed = (name: string) => send(v1('GET /stacks/{name}/checkout', { name }));
const listOf = (text: string) => text.split(/[\s,]+/).filter((item) => item !== '');

/** Returns a draft with the Compose files of the running revision, or an empty one if it has stored none. */
export function draftOf(name: string, deployed?: DeployedCheckout): Draft {
  const { ComposeFiles = [], Texts = {}, Profiles = [] } = deployed?.Record?.Project ?? {};
  const options = { profiles: Profiles.join(', '), trust: '', allowsEmptyVolumes: false, skipsSnapshots: false };
  const [main] = ComposeFiles;
  if (main === undefined) return { name, compose: '', files: [], options };
  const others = Object.entries(Texts).filter(([path]) => path !== main);
  const files = others.map(([path, text]) => ({ ...draftFile(path, text), isStored: true }));
  return { name, compose: Texts[main] ?? '', files, options, storedFiles: ComposeFiles };
}

/** @throws An error whose message has one line for each problem of the files. */
export async function planDraft(draft: Draft, showsValues: boolean): Promise<Proposal> {
  const { profiles, trust, allowsEmptyVolumes, skipsSnapshots } = draft.options;
  const { name, edits } = readDraft(draft);
  const options = { edits: { ...edits, profiles: listOf(profiles) }, trust: listOf(trust) };
  const { request, ...rest } = redeploymentOf(name, await readDeployed(name), options);
  const fields = {
    ...(allowsEmptyVolumes && { AllowsEmptyVolumes: true }),
    ...(skipsSnapshots && { SkipsSnapshots: true }),
  };
  return await propose(name, { ...rest, request: { ...request, ...fields } }, showsValues);
}

/** Plans a deployment that changes only what depends on some variables. */
export async function planVariables(name: string, variables: readonly string[]): Promise<Proposal> {
  return await propose(name, redeploymentOf(name, await readDeployed(name), { variables }), false);
}

async function propose(name: string, redeployment: Redeployment, showsValues: boolean): Promise<Proposal> {
  const { request: body, fileNotes, notes, warnings } = redeployment;
  const change: StackChange = { name, action: 'deploy', body };
  const plan = await fetchPlan(change, showsValues);
  const [ofWarnings, ofNotes] = [true, false].map((isWarning) =>
    fileNotes.filter(({ level }) => (level === 'warning') === isWarning).map(formatDiagnostic),
  );
  return {
    change,
    plan: withOmissions(
      { ...plan, DataWarnings: [...plan.DataWarnings, ...redeployment.risksOf(plan)] },
      redeployment.omissionsOf(plan),
    ),
    notes: [...(ofNotes ?? []), ...notes],
    warnings: [...(ofWarnings ?? []), ...warnings],
  };
}

function readDraft({ name, compose, files, storedFiles }: Draft): {
  name: string;
  edits: Omit<ProjectEdits, 'profiles'>;
} {
  const main = storedFiles?.[0] ?? COMPOSE_FILE;
  const all = new Map<string, MemoryFile>([[main, { content: compose }]]);
  const storedTexts = new Map(storedFiles ? [[main, compose]] : []);
  for (const { path, content, isPrivate, isStored } of files) {
    const relative = path.trim().replace(/^(\.\/)+/, '');
    if (relative === '') throw new Error('a file has no path; enter one, or remove the file');
    if (all.has(relative)) throw new Error(`two files have the path ${relative}`);
    all.set(relative, { content, mode: isPrivate ? 0o600 : 0o644 });
    if (isStored && typeof content === 'string') storedTexts.set(relative, content);
  }
  // The root directory gives no valid stack name, so the user must choose one.
  const location = locateProject({
    files: memoryFiles(Array.from(all, ([path, file]) => [`/${path}`, file] as const)),
    variables: new Map(),
    workingDirectory: '/',
    composeFiles: storedFiles && [main],
    name: name.trim() || undefined,
  });
  const override = location.implicitOverride?.slice(1);
  return {
    name: location.name,
    edits: {
      composeFiles: storedFiles?.filter((path) => all.has(path)) ?? (override ? [main, override] : [main]),
      storedTexts: Object.fromEntries(storedTexts),
      addedFiles: new Map([...all].filter(([path]) => !storedTexts.has(path))),
    },
  };
}
