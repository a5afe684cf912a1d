/** `ruche env ls`, which says where the next deployment gets each variable from. */
import { compareText, messageOf, RucheError } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { formatDiagnostic, NOTHING_DEPLOYED, traceVariables, type VariableSource } from '../../../compose/index.ts';
import {
  describeCopies,
  describeVariableState,
  type ListedVariable,
  VARIABLE_SOURCES,
  v1,
  writtenValues,
} from '../../../contract/index.ts';
import { openCheckout, type ProjectFlags } from '../../everyday/deploy/project.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import type { ListFlags } from '../../shared/options.ts';
import { alignColumns, formatUtcTime, printNote, printPlain, printResult } from '../../shared/output.ts';
import { localProject, requireStack, type StackFlag } from '../../shared/project/project.ts';

export interface ListVariablesFlags
  extends ConnectionOptions,
    StackFlag,
    ListFlags,
    Pick<ProjectFlags, 'file' | 'envFile'> {
  readonly showValues?: true;
}

/** Where a variable comes from, in words. */
interface Origin {
  readonly Source: string;
  readonly Overrides: readonly string[];
  readonly Value: string | undefined;
}

const NO_SOURCE = 'not set';

export async function listVariables(flags: ListVariablesFlags): Promise<void> {
  const stack = await stackOf(flags);
  const daemon = await resolveDaemon(flags);
  const listed = await fetchApi(
    daemon,
    v1('GET /stacks/{name}/variables', { name: stack, query: { kept: !flags.quiet } }),
  );
  if (flags.quiet) return printPlain(...listed.filter(({ State }) => State !== 'removed').map(({ Name }) => Name));

  const inCluster = new Map(listed.map((variable) => [variable.Name, variable]));
  const ofCheckout = await tryOriginsInCheckout(daemon, stack, inCluster, flags);
  const origins = ofCheckout ?? (await originsInCluster(daemon, stack, listed, flags));
  // A removal that awaits its deployment is listed even if the project no longer refers to the variable.
  const removed = listed.filter(({ State }) => State === 'removed').map(({ Name }) => Name);
  const variables = [...new Set([...origins.keys(), ...removed])].sort(compareText).map((Name) => {
    const { Source = NO_SOURCE, Overrides = [], Value } = origins.get(Name) ?? {};
    const { State, OverriddenIn, UpdatedAt } = inCluster.get(Name) ?? {};
    return {
      Name,
      Source,
      Overrides,
      State,
      ...(OverriddenIn && { OverriddenIn }),
      UpdatedAt,
      ...(flags.showValues && { Value }),
    };
  });
  const header = ['NAME', 'SOURCE', 'OVERRIDES', 'STATE', 'CHANGED', flags.showValues ? 'VALUE' : ''];
  const rows = variables.map(({ Name, Source, Overrides, UpdatedAt, Value = '' }) => [
    Name,
    Source,
    Overrides.join(', ') || '-',
    describeVariableState(inCluster.get(Name) ?? {}) ?? '-',
    formatUtcTime(UpdatedAt),
    Value,
  ]);
  printResult(flags, variables, ...alignColumns([header, ...rows]));
  const copies = describeCopies(listed);
  if (copies !== undefined) printNote(`Warning: ${copies}`);
}

async function stackOf({ stack, file, envFile }: ListVariablesFlags): Promise<string> {
  if (stack !== undefined || (file ?? envFile) === undefined) return requireStack(stack, 'a stack with --stack');
  const { checkout } = await openCheckout({ file, envFile }, async () => NOTHING_DEPLOYED);
  return checkout.stack;
}

/** Returns the sources that the cluster has. They apply to a deployment from the dashboard or from a fresh clone. */
async function originsInCluster(
  daemon: DaemonAddress,
  name: string,
  listed: readonly ListedVariable[],
  { showValues }: ListVariablesFlags,
): Promise<Map<string, Origin>> {
  const values = showValues && writtenValues(await fetchApi(daemon, v1('GET /stacks/{name}/checkout', { name })));
  const origins = new Map<string, Origin>();
  for (const variable of listed) {
    const [Source = NO_SOURCE, ...Overrides] = variable.Sources.map((source) => VARIABLE_SOURCES[source]);
    origins.set(variable.Name, { Source, Overrides, Value: values?.get(variable.Name) });
  }
  return origins;
}

/**
 * Returns `undefined` if the working directory has no project of this stack. A project that cannot be read must not keep the user from
 * listing the stored variables, and viewers may not read the values that the loader needs. Both cases only cause a warning.
 */
async function tryOriginsInCheckout(
  daemon: DaemonAddress,
  stack: string,
  inCluster: ReadonlyMap<string, ListedVariable>,
  flags: ListVariablesFlags,
): Promise<Map<string, Origin> | undefined> {
  if ((flags.file ?? flags.envFile) !== undefined) return originsInCheckout(daemon, stack, inCluster, flags);
  try {
    const isProjectOfStack = (await localProject())?.stack === stack;
    return isProjectOfStack ? await originsInCheckout(daemon, stack, inCluster, flags) : undefined;
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    printNote(`Warning: your shell and your files are not included in this list: ${messageOf(error)}`);
    return undefined;
  }
}

/** Loads the project as `ruche deploy` does, and returns the sources that the loader has found. */
async function originsInCheckout(
  daemon: DaemonAddress,
  stack: string,
  inCluster: ReadonlyMap<string, ListedVariable>,
  { file, envFile }: ListVariablesFlags,
): Promise<Map<string, Origin>> {
  const readDeployed = (name: string) => fetchApi(daemon, v1('GET /stacks/{name}/checkout', { name }));
  // Nothing is built, so the arguments of builds need no trust.
  const { request, checkout } = await openCheckout({ file, envFile, name: stack, build: false }, readDeployed);
  const { traces, problems } = traceVariables(request);
  for (const problem of problems) printNote(`Warning: the list may be incomplete: ${formatDiagnostic(problem)}`);

  const storedValues = writtenValues(checkout.deployed);
  const usesKeptDotenv = envFile === undefined && checkout.usesDeployed('.env');
  const origins = new Map<string, Origin>();
  for (const [name, { sources, written, usesDefault, hasSecretName }] of traces) {
    if (hasSecretName) continue;
    const listed = inCluster.get(name);
    const clusterSources = listed?.Sources ?? [];
    const describe = (source: VariableSource) => {
      if (source.kind === 'stored') return VARIABLE_SOURCES[clusterSources.includes('copy') ? 'copy' : 'stored'];
      if (source.kind === 'kept') return `deployed ${checkout.relative(source.path)}`;
      return source.kind === 'file' ? checkout.relative(source.path) : source.kind;
    };
    const labels = new Set(sources.map(describe));
    // The manager sends the deployed `.env` without the lines that stored variables override.
    if (usesKeptDotenv && clusterSources.includes('kept')) labels.add(VARIABLE_SOURCES.kept);
    const [Source = usesDefault ? 'default' : NO_SOURCE, ...Overrides] = labels;
    origins.set(name, { Source, Overrides, Value: sources[0]?.kind === 'stored' ? storedValues.get(name) : written });
  }
  return origins;
}
