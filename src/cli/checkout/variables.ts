import { formatList } from '../../base/index.ts';
import type { ClusterValue, KeptVariableFiles, VariableUsage } from '../../compose/index.ts';
import type { Checkout } from './checkout.ts';

/** Returns the deployed values of the `.env` and `env_file` files that a checkout does not have, by absolute path. */
export function keptVariableFiles(checkout: Checkout): KeptVariableFiles {
  const files = new Map<string, ReadonlyMap<string, ClusterValue>>();
  for (const [path, values] of deployedFiles(checkout)) {
    if (!checkout.usesDeployed(path)) continue;
    const untrustedAuthors = checkout.untrustedAuthors('Files', path);
    const entries = Object.entries(values).map(([name, value]) => [name, { value, untrustedAuthors }] as const);
    files.set(checkout.absolute(path), new Map(entries));
  }
  return files;
}

/** Returns the variables of `ruche env`. */
export function storedVariables(checkout: Checkout): ReadonlyMap<string, ClusterValue> {
  const variables = new Map<string, ClusterValue>();
  for (const [name, value] of Object.entries(checkout.deployed.Variables.Values))
    variables.set(name, { value, untrustedAuthors: checkout.untrustedAuthors('Variables', name) });
  return variables;
}

/**
 * Records the variables that a project has taken from files, and finds the changes that need confirmation.
 *
 * @param shell The environment of the command, which is not remembered.
 */
export function compareVariables(checkout: Checkout, usage: VariableUsage, shell: ReadonlyMap<string, string>): void {
  const deployed = deployedFiles(checkout);
  const stored = storedVariables(checkout);
  for (const [file, { kind, values }] of usage.files) {
    const path = checkout.relative(file);
    if (kind === 'option') continue;
    const effective = path === '.env' ? withoutStored(checkout, values, stored) : values;
    if (checkout.usesDeployed(path)) checkout.keptPaths.add(path);
    if (checkout.tracks(path)) continue;
    // A `.env` often has credentials for other tools too, which must not leave this machine.
    const isUsed = (name: string) => kind === 'service' || usage.lookups.has(name);
    const before = new Map(Object.entries(deployed.get(path) ?? {}));
    const isTrusted = checkout.untrustedAuthors('Files', path).length === 0;
    // A deployed variable stays until its line is removed, because this checkout may lack the file that refers to it. But an untrusted
    // author could list any name in order to receive its local value, so such a variable stays only if it is unchanged.
    const stays = (name: string, value: string) => (isTrusted ? before.has(name) : before.get(name) === value);
    const used = new Map([...effective].filter(([name, value]) => isUsed(name) || stays(name, value)));
    const names = new Set([...before.keys(), ...used.keys()]);
    const changed = [...names].filter((name) => before.get(name) !== used.get(name));
    if (changed.length > 0 && checkout.deployed.Record !== undefined)
      checkout.risks.add(`${path} is not in Git, and it differs from the deployed file in ${formatList(changed)}`);
    if (path === '.env' && used.size === 0) continue;
    checkout.variableFiles.set(path, Object.fromEntries(used));
    if (checkout.usesDeployed(path)) checkout.kept.add(path);
    if (kind === 'service') requireCompleteFile(checkout, path);
  }
  keepReplacedDotenv(checkout, usage);
  compareSuppliedVariables(checkout, usage, shell);
  recordStoredVariables(checkout, usage);
  for (const name of usage.withValues) checkout.variablesWithValues.add(name);
}

/** Returns the lines of a `.env` that no stored variable overrides. */
function withoutStored(
  checkout: Checkout,
  values: ReadonlyMap<string, string>,
  stored: ReadonlyMap<string, ClusterValue>,
) {
  const differing = [...values.keys()].filter(
    (name) => stored.has(name) && stored.get(name)?.value !== values.get(name),
  );
  if (differing.length > 0)
    checkout.notes.add(`The values from "ruche env" override those in .env: ${formatList(differing)}.`);
  return new Map([...values].filter(([name]) => !stored.has(name)));
}

function recordStoredVariables(checkout: Checkout, { stored, overridden }: VariableUsage): void {
  for (const name of stored) checkout.usedVariables.add(name);
  if (stored.length > 0) checkout.notes.add(`Variables from "ruche env": ${formatList(stored)}.`);
  if (overridden.length > 0)
    checkout.warnings.add(`The shell or --env-file overrides values from "ruche env": ${formatList(overridden)}.`);
  const unused = [...storedVariables(checkout).keys()].filter(
    (name) => !stored.includes(name) && !overridden.includes(name),
  );
  if (unused.length > 0)
    checkout.notes.add(
      `No service gets these variables from "ruche env", because the Compose files do not refer to them: ${formatList(unused)}.`,
    );
}

function requireCompleteFile(checkout: Checkout, path: string): void {
  if (checkout.usesDeployed(path) && !checkout.deployed.Record?.CompleteFiles?.includes(path))
    checkout.risks.add(
      `${path} is missing, and the cluster has only those of its variables that the project used before`,
    );
  checkout.completeFiles.add(path);
}

/** `--env-file` takes the place of `.env` for one deployment only, so the next one must still find the deployed values. */
function keepReplacedDotenv(checkout: Checkout, { files }: VariableUsage): void {
  const values = deployedFiles(checkout).get('.env') ?? {};
  const isReplaced = [undefined, 'option'].includes(files.get(checkout.absolute('.env'))?.kind);
  if (Object.keys(values).length === 0 || !isReplaced || checkout.removes('.env')) return;
  checkout.variableFiles.set('.env', values);
  checkout.keptPaths.add('.env');
}

function compareSuppliedVariables(
  checkout: Checkout,
  { files, lookups }: VariableUsage,
  shell: ReadonlyMap<string, string>,
): void {
  const before = new Set(checkout.deployed.Record?.SuppliedVariables);
  const mayMissFile = checkout.deployed.Record === undefined && !files.has(checkout.absolute('.env'));
  const lost: string[] = [];
  for (const name of before) if (!lookups.has(name)) checkout.suppliedVariables.add(name);
  for (const [name, hasValue] of lookups) {
    if (hasValue && (before.has(name) || !shell.has(name))) checkout.suppliedVariables.add(name);
    if (!hasValue && before.has(name)) lost.push(name);
    if (!hasValue && mayMissFile && !name.startsWith('COMPOSE_')) checkout.unverifiedVariables.add(name);
  }
  if (lost.length > 0)
    checkout.risks.add(`${formatList(lost)} had a value from a file, and would now be empty or have the default`);
}

function deployedFiles({ deployed }: Checkout) {
  return new Map(Object.entries(deployed.Record?.VariableFiles ?? {}));
}
