import { compareText } from '../../base/index.ts';
import type { NodeDescription } from '../../model/index.ts';
import { engineError } from '../errors.ts';

/** The fields of `GET /info` that a node description uses. */
export interface EngineInfo {
  readonly Name?: string;
  readonly OSType?: string;
  /** The kernel's name for the architecture, such as `x86_64`. */
  readonly Architecture?: string;
  readonly NCPU?: number;
  readonly MemTotal?: number;
  readonly ServerVersion?: string;
  readonly SystemTime?: string;
  /** Each label has the form `key=value`. */
  readonly Labels?: readonly string[] | null;
  readonly Plugins?: Readonly<Record<string, readonly string[] | null>>;
  readonly GenericResources?: NonNullable<NodeDescription['Resources']>['GenericResources'] | null;
  readonly SecurityOptions?: readonly string[] | null;
  readonly Swarm?: { readonly LocalNodeState?: string };
}

/** An entry of `GET /plugins`. `GET /info` omits these plugins, which `docker plugin install` adds. */
export interface ManagedPlugin {
  readonly Name: string;
  readonly Enabled: boolean;
  /** Each type has the form `docker.logdriver/1.0`. */
  readonly Config?: { readonly Interface?: { readonly Types?: readonly string[] | null } };
}

/** The plugin types that a node description lists. As in Docker Swarm, `Network` always includes `overlay`. */
const pluginTypes = ['Volume', 'Network', 'Authorization', 'Log'] as const;

/** Converts the engine's info into a swarm node description. Throws if the engine is already in swarm mode. */
export function describeEngine(
  address: string,
  info: EngineInfo,
  managed: readonly ManagedPlugin[] = [],
): NodeDescription {
  const state = info.Swarm?.LocalNodeState;
  if (state !== undefined && state !== '' && state !== 'inactive')
    throw engineError('engine-in-swarm-mode', { address });
  return {
    Hostname: info.Name ?? '',
    Platform: { Architecture: info.Architecture ?? '', OS: info.OSType ?? 'linux' },
    Resources: {
      NanoCPUs: (info.NCPU ?? 0) * 1_000_000_000,
      MemoryBytes: info.MemTotal ?? 0,
      ...(info.GenericResources && { GenericResources: info.GenericResources }),
    },
    Engine: {
      EngineVersion: info.ServerVersion ?? '',
      ...(info.Labels && info.Labels.length > 0 && { Labels: parseLabels(info.Labels) }),
      Plugins: listPlugins(info.Plugins ?? {}, managed),
    },
  };
}

function parseLabels(pairs: readonly string[]): Readonly<Record<string, string>> {
  return Object.fromEntries(
    pairs.map((pair) => {
      const separator = pair.indexOf('=');
      return separator < 0 ? [pair, ''] : [pair.slice(0, separator), pair.slice(separator + 1)];
    }),
  );
}

function listPlugins(
  plugins: NonNullable<EngineInfo['Plugins']>,
  managed: readonly ManagedPlugin[],
): { readonly Type: string; readonly Name: string }[] {
  const entries = pluginTypes.flatMap((Type) => {
    const names = new Set([...(Type === 'Network' ? ['overlay'] : []), ...(plugins[Type] ?? [])]);
    const prefix = Type === 'Authorization' ? 'docker.authz/' : `docker.${Type.toLowerCase()}driver/`;
    for (const { Name, Enabled, Config } of managed)
      if (Enabled && Config?.Interface?.Types?.some((type) => type.startsWith(prefix))) names.add(Name);
    return [...names].map((Name) => ({ Type, Name }));
  });
  return entries.sort((a, b) => compareText(a.Type, b.Type) || compareText(a.Name, b.Name));
}
