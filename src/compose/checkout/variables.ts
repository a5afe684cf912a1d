import { formatList } from '../../base/index.ts';
import type { CheckoutRecord } from '../../model/index.ts';
import { COMMAND, equalCanonical, type VariableTemplate, withoutFallbacks } from '../../model/index.ts';
import type { UntrustedValue } from '../diagnostics.ts';
import type { Project } from '../load/project.ts';
import type { ClusterValue, KeptVariableFiles, VariableUsage } from '../load/variables.ts';
import type { ProjectInputs } from './project-inputs.ts';

type Line = Pick<ClusterValue, 'value' | 'template'>;
/** The variables of a file, by name. */
type Lines = ReadonlyMap<string, Line>;

/** Returns the parts of a `ProjectRequest` that the cluster supplies. */
export function clusterVariables(checkout: ProjectInputs) {
  return {
    keptVariableFiles: keptVariableFiles(checkout),
    storedVariables: storedVariables(checkout),
    removedVariables: removedVariables(checkout),
    replacedLines: replacedDotenvLines(checkout),
  };
}

/** Returns the deployed values of the `.env` and `env_file` files that a checkout does not have, by absolute path. */
function keptVariableFiles(checkout: ProjectInputs): KeptVariableFiles {
  const files = new Map<string, ReadonlyMap<string, ClusterValue>>();
  for (const [path, lines] of deployedFiles(checkout)) {
    if (!checkout.usesDeployed(path)) continue;
    const untrustedAuthors = checkout.untrustedAuthors('Files', path);
    const entries = Array.from(lines, ([name, line]) => [name, { ...line, untrustedAuthors }] as const);
    files.set(checkout.absolute(path), new Map(entries));
  }
  return files;
}

/** Returns the variables of `ruche env`. */
function storedVariables(checkout: ProjectInputs): ReadonlyMap<string, ClusterValue> {
  const variables = new Map<string, ClusterValue>();
  const { Values, Templates } = checkout.deployed.Variables;
  for (const [name, line] of linesOf(Values, Templates))
    variables.set(name, { ...line, untrustedAuthors: checkout.untrustedAuthors('Variables', name) });
  return variables;
}

/** Returns the variables that a user other than an administrator has removed, each with its untrusted authors. */
function removedVariables(checkout: ProjectInputs): ReadonlyMap<string, readonly string[]> {
  const { OtherAuthors, Variables } = checkout.deployed;
  const names = Object.keys(OtherAuthors?.Variables ?? {}).filter((name) => !Object.hasOwn(Variables.Values, name));
  return new Map(names.map((name) => [name, checkout.untrustedAuthors('Variables', name)]));
}

/** Returns the lines of the deployed `.env` that untrusted users have changed or removed, if the checkout relies on that file. */
function replacedDotenvLines(checkout: ProjectInputs): UntrustedValue[] {
  if (!checkout.usesDeployed('.env')) return [];
  const { OtherAuthors, Variables } = checkout.deployed;
  const lines = deployedFiles(checkout).get('.env');
  return Object.keys(OtherAuthors?.ReplacedLines ?? {})
    .filter((name) => !Object.hasOwn(Variables.Values, name))
    .map<UntrustedValue>((name) => ({
      name,
      origin: 'in the deployed .env',
      authors: checkout.untrustedAuthors('ReplacedLines', name),
      change: lines?.has(name) ? 'set' : 'removed',
    }))
    .filter(({ authors }) => authors.length > 0);
}

/**
 * Records the variables that a project has taken from files, and finds the changes that need confirmation.
 *
 * @param shell The environment of the command, which is not remembered.
 * @param named The variables that the user has changed or removed for this deployment, which need no confirmation.
 */
export function compareVariables(
  checkout: ProjectInputs,
  usage: VariableUsage,
  shell: ReadonlyMap<string, string>,
  named: readonly string[] = [],
): void {
  const deployed = deployedFiles(checkout);
  const stored = storedVariables(checkout);
  for (const [file, { kind, variables }] of usage.files) {
    const path = checkout.relative(file);
    if (kind === 'option') continue;
    const before: Lines = deployed.get(path) ?? new Map();
    // A kept file is recorded as it was, and not with this deployment's results, so that the caller does not become its author.
    const lines = checkout.usesDeployed(path) && deployed.has(path) ? before : variables;
    const effective = path === '.env' ? withoutStored(checkout, lines, stored) : lines;
    if (checkout.usesDeployed(path)) checkout.keptPaths.add(path);
    if (checkout.tracks(path)) continue;
    // A `.env` often has credentials for other tools too, which must not leave this machine.
    const isUsed = (name: string) => kind === 'service' || usage.lookups.has(name);
    const isTrusted = checkout.untrustedAuthors('Files', path).length === 0;
    // A deployed variable stays until its line is removed, because this checkout may lack the file that refers to it. But an untrusted
    // author could list any name in order to receive its local value, so such a variable stays only if it is unchanged.
    const stays = (name: string, line: Line) =>
      isTrusted ? before.has(name) : isSameLine(before.get(name), line, stored);
    const used = new Map([...effective].filter(([name, line]) => isUsed(name) || stays(name, line)));
    const names = new Set([...before.keys(), ...used.keys()]);
    const changed = [...names].filter((name) => !isSameLine(before.get(name), used.get(name), stored));
    if (changed.length > 0 && checkout.deployed.Record !== undefined)
      checkout.replacesUntracked(
        path,
        `${path} is not in Git, and it differs from the deployed file in ${formatList(changed)}`,
      );
    if (path === '.env' && used.size === 0) continue;
    recordFile(checkout, path, used);
    if (checkout.usesDeployed(path)) checkout.kept.add(path);
    if (kind === 'service') requireCompleteFile(checkout, path);
  }
  keepReplacedDotenv(checkout, usage);
  recordOverriddenLines(checkout, usage);
  compareSuppliedVariables(checkout, usage, shell, named);
  recordStoredVariables(checkout, usage);
  if (usage.unseen.length > 0)
    checkout.warnings.add(
      `The references in deployed and imported files do not see your value of ${formatList(usage.unseen)}. To change it for them too, use "${COMMAND.envSet}".`,
    );
  for (const name of usage.withValues) checkout.variablesWithValues.add(name);
  recordDefinedVariables(checkout, usage);
}

function recordDefinedVariables({ deployed, definedVariables }: ProjectInputs, usage: VariableUsage): void {
  const inFiles = [...usage.files.values()].flatMap(({ variables }) => [...variables.keys()]);
  for (const name of [...Object.keys(deployed.Variables.Values), ...inFiles]) definedVariables.add(name);
}

/**
 * Warns about each stored variable for which a service gets another value from an `env_file`. Someone who has replaced a
 * leaked key must learn that the old one is still in use.
 */
export function warnOfShadowedVariables(checkout: ProjectInputs, { model, variableUsage }: Project): void {
  const stored = storedVariables(checkout);
  const services = Object.values(model.services);
  for (const [file, { kind, variables }] of variableUsage.files) {
    const path = checkout.relative(file);
    if (kind !== 'service' || path === '.env') continue;
    const shadowing = [...variables].filter(([name, { value, template }]) => {
      const differs = stored.has(name) && template === undefined && stored.get(name)?.value !== value;
      return differs && services.some(({ environment }) => environment?.[name] === value);
    });
    if (shadowing.length === 0) continue;
    const names = formatList(shadowing.map(([name]) => name));
    checkout.warnings.add(
      `Services get ${names} from ${path}, and not from "${COMMAND.env}". Change that file, or list the variables under "environment".`,
    );
  }
}

/** A line with references is the same if only the stored variables or the preview have changed its value. */
function isSameLine(a: Line | undefined, b: Line | undefined, stored: Lines): boolean {
  if (a?.value === b?.value) return true;
  if (a?.template === undefined || b?.template === undefined) return false;
  const isStored = (name: string) => stored.has(name);
  return equalCanonical(withoutFallbacks(a.template, isStored), withoutFallbacks(b.template, isStored));
}

function recordFile(checkout: ProjectInputs, path: string, lines: Lines): void {
  checkout.variableFiles.set(path, Object.fromEntries(Array.from(lines, ([name, { value }]) => [name, value])));
  const templates = [...lines].flatMap(([name, { template }]) => (template ? [[name, template] as const] : []));
  if (templates.length > 0) checkout.variableTemplates.set(path, Object.fromEntries(templates));
}

/** Takes what the stored variables override out of a `.env`. */
function withoutStored(checkout: ProjectInputs, lines: Lines, stored: Lines): Lines {
  const isStored = (name: string) => stored.has(name);
  const differing = [...lines.keys()].filter(
    (name) => isStored(name) && !isSameLine(stored.get(name), lines.get(name), stored),
  );
  if (differing.length > 0)
    checkout.notes.add(`The values from "${COMMAND.env}" override those in .env: ${formatList(differing)}.`);
  const remaining = new Map<string, Line>();
  for (const [name, { value, template }] of lines)
    if (!isStored(name)) remaining.set(name, { value, template: template && withoutFallbacks(template, isStored) });
  return remaining;
}

function recordStoredVariables(checkout: ProjectInputs, { stored, overridden }: VariableUsage): void {
  for (const name of stored) checkout.usedVariables.add(name);
  // The revision records who has accepted a removal, as it does for a value, so that `--trust` is needed only once.
  for (const [name, authors] of removedVariables(checkout)) if (authors.length === 0) checkout.usedVariables.add(name);
  if (stored.length > 0) checkout.notes.add(`Variables from "${COMMAND.env}": ${formatList(stored)}.`);
  if (overridden.length > 0)
    checkout.warnings.add(`The shell or --env-file overrides values from "${COMMAND.env}": ${formatList(overridden)}.`);
  const unused = [...storedVariables(checkout).keys()].filter(
    (name) => !stored.includes(name) && !overridden.includes(name),
  );
  if (unused.length > 0)
    checkout.notes.add(
      `No service gets these variables from "${COMMAND.env}", because the Compose files do not refer to them: ${formatList(unused)}.`,
    );
}

function requireCompleteFile(checkout: ProjectInputs, path: string): void {
  if (checkout.usesDeployed(path) && !checkout.deployed.Record?.CompleteFiles?.includes(path))
    checkout.replacesUntracked(
      path,
      `${path} is missing, and the cluster has only those of its variables that the project used before`,
    );
  checkout.completeFiles.add(path);
}

/** `--env-file` takes the place of `.env` for one deployment only, so the next one must still find the deployed values. */
function keepReplacedDotenv(checkout: ProjectInputs, { files }: VariableUsage): void {
  const lines: Lines = deployedFiles(checkout).get('.env') ?? new Map();
  const isReplaced = [undefined, 'option'].includes(files.get(checkout.absolute('.env'))?.kind);
  if (lines.size === 0 || !isReplaced || checkout.removes('.env')) return;
  recordFile(checkout, '.env', lines);
  checkout.keptPaths.add('.env');
}

/** Records the names of the lines of `.env` that stored variables override. Without that file, it passes the deployed names on. */
function recordOverriddenLines(checkout: ProjectInputs, usage: VariableUsage): void {
  const { Record: record, Variables } = checkout.deployed;
  const before = record?.OverriddenLines ?? [];
  const dotenv = usage.files.get(checkout.absolute('.env'));
  if (checkout.tracks('.env')) return;
  if (dotenv !== undefined && dotenv.kind !== 'option' && !checkout.usesDeployed('.env')) {
    const isUsed = (name: string) => dotenv.kind === 'service' || usage.lookups.has(name) || before.includes(name);
    for (const name of dotenv.variables.keys())
      if (isUsed(name) && Object.hasOwn(Variables.Values, name)) checkout.overriddenLines.add(name);
    return;
  }
  if (checkout.removes('.env')) return;
  const missing = missingDotenvLines(checkout);
  for (const name of before) if (!missing.includes(name)) checkout.overriddenLines.add(name);
  // `compareSuppliedVariables` reports the variables that the project looks up. The others have come through `env_file`.
  const lost = missing.filter((name) => !usage.lookups.has(name));
  if (lost.length > 0) checkout.risks.add(`.env had a value for ${formatList(lost)}, which the cluster does not have`);
}

/** Returns the lines of `.env` that apply again, because the variables that overrode them are removed, but that only a checkout has. */
export function missingDotenvLines(checkout: ProjectInputs): string[] {
  if (!checkout.usesDeployed('.env')) return [];
  const { Record: record, Variables } = checkout.deployed;
  return (record?.OverriddenLines ?? []).filter((name) => !Object.hasOwn(Variables.Values, name));
}

function compareSuppliedVariables(
  checkout: ProjectInputs,
  { files, lookups }: VariableUsage,
  shell: ReadonlyMap<string, string>,
  named: readonly string[],
): void {
  const { Record: record } = checkout.deployed;
  const fromFiles = new Set(record?.SuppliedVariables);
  // A preview does not get the shell of its stack.
  const fromShell = new Set(checkout.isPreview ? [] : shellVariablesOf(record));
  const mayMissFile = record === undefined && !files.has(checkout.absolute('.env'));
  const lost: string[] = [];
  for (const name of fromFiles) if (!lookups.has(name)) checkout.suppliedVariables.add(name);
  for (const name of fromShell) if (!lookups.has(name)) checkout.shellVariables.add(name);
  for (const [name, hasValue] of lookups) {
    const isSetting = name.startsWith('COMPOSE_');
    if (hasValue && (fromFiles.has(name) || !shell.has(name))) checkout.suppliedVariables.add(name);
    else if (hasValue && !isSetting) checkout.shellVariables.add(name);
    if (!hasValue && (fromFiles.has(name) || fromShell.has(name)) && !named.includes(name)) lost.push(name);
    if (!hasValue && mayMissFile && !isSetting) checkout.unverifiedVariables.add(name);
  }
  reportLostVariables(checkout, lost);
}

function reportLostVariables(checkout: ProjectInputs, lost: readonly string[]): void {
  const { RemovedVariables = [] } = checkout.deployed;
  const describe = (names: readonly string[]) =>
    `${formatList(names)} had a value in the running release, and would now be empty or have the default`;
  // `ruche env rm` has given the value up, but someone else may have run that command.
  const expected = lost.filter((name) => checkout.isPreview || RemovedVariables.includes(name));
  if (expected.length > 0) checkout.risks.add(describe(expected));
  for (const name of lost)
    if (!expected.includes(name)) checkout.missingInputs.set(`variable:${name}`, describe([name]));
}

/** A revision of version 0.7 has these names only in its stored project. */
function shellVariablesOf({ ShellVariables, Project }: CheckoutRecord = {}): readonly string[] {
  const values = Object.entries(Project?.Values ?? {});
  return (
    ShellVariables ?? values.filter(([name, value]) => value && !name.startsWith('COMPOSE_')).map(([name]) => name)
  );
}

function deployedFiles({ deployed }: ProjectInputs): Map<string, Lines> {
  const { VariableFiles = {}, VariableTemplates } = deployed.Record ?? {};
  const files = Object.entries(VariableFiles);
  return new Map(files.map(([path, values]) => [path, linesOf(values, VariableTemplates?.[path])]));
}

function linesOf(
  values: Readonly<Record<string, string>>,
  templates: Readonly<Record<string, VariableTemplate>> = {},
): Lines {
  const templatesByName = new Map(Object.entries(templates));
  return new Map(Object.entries(values).map(([name, value]) => [name, { value, template: templatesByName.get(name) }]));
}
