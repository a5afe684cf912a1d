/** Lists, before an upgrade, the stacks that have something which the new version no longer deploys by default. */
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { v1 } from '../contract/index.ts';
import {
  describeExposure,
  describeIpv6Choice,
  explicitPortLine,
  exposedPorts,
  LEVEL_0_7,
  mayHaveOverriddenOrder,
  portsOnAllAddresses,
  ROLLOUT_BLOCKS,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  sharedWritableMount,
  unclearTimeZone,
} from '../model/index.ts';
import { printable, writeOutput } from './output.ts';

interface Refusal {
  readonly reason: string;
  /** What the Compose file must say to keep today's behavior. */
  readonly line: string;
}

/** Returns the refusals that the file of a running service will get. */
function refusalsOf(spec: ServiceSpec): Refusal[] {
  const timeZone = unclearTimeZone(spec);
  return [...portRefusals(spec), ...orderRefusals(spec), ...(timeZone === undefined ? [] : [timeZone])];
}

function portRefusals(spec: ServiceSpec): Refusal[] {
  // A spec does not show whether its file already names the address 0.0.0.0.
  const exposures = exposedPorts(spec).map((exposed) => ({
    reason: describeExposure(exposed),
    line: explicitPortLine(exposed.port),
  }));
  if (portsOnAllAddresses(spec).length === 0) return exposures;
  const { reason, line } = describeIpv6Choice();
  return [...exposures, { reason: `if a node has an IPv6 address, ${reason}`, line }];
}

/** A spec shows neither the order in its file nor whether its image is that of a database. */
function orderRefusals(spec: ServiceSpec): Refusal[] {
  const shared = sharedWritableMount(spec);
  if (shared === undefined) return [];
  if (ROLLOUT_BLOCKS.some((block) => mayHaveOverriddenOrder(spec, block)))
    return [
      { reason: 'its old task stops first, even if its file says "order: start-first"', line: 'order: stop-first' },
    ];
  if (!ROLLOUT_BLOCKS.some((block) => spec[block]?.Order === 'start-first')) return [];
  const reason = `two tasks write to ${shared.Target} at once, which is refused if it runs PostgreSQL, MariaDB or MySQL`;
  return [{ reason, line: 'ruche.database: "off"' }];
}

/** Prints nothing if no stack is affected, or if the cluster has had the new defaults before this upgrade. */
export async function printRefusedStacks(daemon: DaemonAddress): Promise<void> {
  const { FeatureLevel } = await fetchApi(daemon, v1('GET /status'));
  if (FeatureLevel >= LEVEL_0_7) return;
  const [stacks, services] = await Promise.all([
    fetchApi(daemon, v1('GET /stacks')),
    fetchApi<Service[]>(daemon, '/services'),
  ]);
  // A stack without a revision comes from `docker stack deploy`, which refuses nothing that a service already has.
  const deployed = stacks.filter(({ Latest }) => Latest !== undefined).map(({ Name }) => Name);
  const lines = describeRefusedStacks(
    deployed,
    services.map(({ Spec }) => Spec),
  );
  if (lines.length > 0) writeOutput(`${lines.map(printable).join('\n')}\n\n`);
}

export function describeRefusedStacks(stacks: readonly string[], specs: readonly ServiceSpec[]): string[] {
  const specsByStack = Map.groupBy(specs, ({ Labels }) => Labels?.[STACK_LABEL]);
  const sections = stacks.flatMap((stack) => {
    const lines = (specsByStack.get(stack) ?? []).flatMap((spec) =>
      refusalsOf(spec).flatMap(({ reason, line }) => [
        `  ${spec.Name}: ${reason}.`,
        `    To keep that, write: ${line}`,
      ]),
    );
    return lines.length === 0 ? [] : [`Stack ${stack}:`, ...lines];
  });
  if (sections.length === 0) return [];
  return [
    'These stacks keep running as they are. Their next "ruche deploy" is refused, unless the file has the line below or no longer has the setting.',
    ...sections,
  ];
}
