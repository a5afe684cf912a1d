// The browser translates Compose files with the code of `ruche deploy`, so a manager never parses YAML.
import {
  type ClusterValue,
  formatDiagnostic,
  type KeptVariableFiles,
  loadProject,
  locateProject,
  type MemoryFile,
  memoryFiles,
  stackRequestOf,
  translateProject,
} from '../../src/compose/index.ts';
import type { DeployedCheckout } from '../../src/contract/index.ts';
import { COMMAND } from '../../src/model/commands/names.ts';
import { send, v1 } from './api.ts';
import type { StackChange } from './stacks.ts';

/** The directory that the files appear to be in. Its name gives no valid stack name, so the user must choose one. */
const DIRECTORY = '/';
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
}

export interface Draft {
  /** If it is empty, the Compose file must have the key `name`. */
  readonly name: string;
  readonly compose: string;
  readonly files: readonly DraftFile[];
}

export interface Translation {
  readonly change: StackChange;
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

/** @throws An error whose message has one line for each problem of the files. */
export async function translateDraft({ name, compose, files: others }: Draft): Promise<Translation> {
  const entries = new Map<string, MemoryFile>([[COMPOSE_FILE, { content: compose }]]);
  for (const { path, content, isPrivate } of others) {
    const relative = path.trim().replace(/^(\.\/)+/, '');
    if (relative === '') throw new Error('a file has no path; enter one, or remove the file');
    if (entries.has(relative)) throw new Error(`two files have the path ${relative}`);
    entries.set(relative, { content, mode: isPrivate ? 0o600 : 0o644 });
  }
  const files = memoryFiles([...entries].map(([path, file]) => [DIRECTORY + path, file] as const));
  const request = {
    files,
    variables: new Map(),
    workingDirectory: DIRECTORY,
    name: name.trim() || undefined,
  };
  const located = locateProject(request).name;
  const deployed = await send(v1('GET /stacks/{name}/checkout', { name: located }));
  const { Generation, Values, Templates } = deployed.Variables;
  const kept = keptVariableFiles(deployed, entries);
  const project = loadProject({
    ...request,
    name: located,
    storedVariables: clusterValues(Values, Templates),
    keptVariableFiles: kept,
  });
  const { stored: Names, withValues: WithValues, files: variableFiles } = project.variableUsage;
  const KeptPaths = [...kept.keys()]
    .filter((path) => variableFiles.has(path))
    .map((path) => path.slice(DIRECTORY.length));
  const variableNotes = [
    ...(Names.length === 0 ? [] : [`Variables from "${COMMAND.env}": ${Names.join(', ')}.`]),
    ...KeptPaths.map((path) => `The variables of the deployed ${path} apply, because you have added no such file.`),
  ];
  const incompleteFiles = KeptPaths.filter(
    (path) =>
      variableFiles.get(DIRECTORY + path)?.kind === 'service' && !deployed.Record?.CompleteFiles?.includes(path),
  );
  const stack = translateProject(project, files);
  const built = stack.services.find(({ build }) => build !== undefined);
  if (built !== undefined)
    throw new Error(
      `the dashboard cannot build the image of ${built.key}; run "${COMMAND.deploy}", or replace the key "build" with "image"`,
    );
  const linesOf = (level: 'info' | 'warning') =>
    stack.notes.filter((note) => note.level === level).map(formatDiagnostic);
  return {
    change: {
      name: stack.name,
      action: 'deploy',
      body: {
        ...stackRequestOf(stack),
        Variables: { Generation, Names, WithValues },
        ...(KeptPaths.length > 0 && { KeptPaths, BaseRevision: deployed.Revision }),
      },
    },
    notes: [...linesOf('info'), ...variableNotes],
    warnings: [
      ...linesOf('warning'),
      ...incompleteFiles.map((path) => `The cluster has only those variables of ${path} that the project used before.`),
    ],
  };
}

/** Returns the deployed `.env` and `env_file` files that a draft does not have, by absolute path. */
function keptVariableFiles(
  { Record: record }: DeployedCheckout,
  draft: ReadonlyMap<string, MemoryFile>,
): KeptVariableFiles {
  const files = new Map<string, ReadonlyMap<string, ClusterValue>>();
  for (const [path, values] of Object.entries(record?.VariableFiles ?? {})) {
    if (draft.has(path) || path.startsWith('../')) continue;
    const variables = clusterValues(values, record?.VariableTemplates?.[path]);
    // The user has pasted the Compose file, so the paths of a checkout do not apply.
    if (path === '.env') variables.delete('COMPOSE_FILE');
    files.set(DIRECTORY + path, variables);
  }
  return files;
}

/** No author is untrusted, because the project can read nothing but the files of the draft, which the user has supplied for this stack. */
function clusterValues(
  values: Readonly<Record<string, string>>,
  templates: Readonly<Record<string, ClusterValue['template']>> = {},
): Map<string, ClusterValue> {
  const templatesByName = new Map(Object.entries(templates));
  return new Map(
    Object.entries(values).map(([name, value]) => [
      name,
      { value, template: templatesByName.get(name), untrustedAuthors: [] },
    ]),
  );
}
