import { type PullPolicy, ROLLOUT_BLOCKS, type StackRequest } from '../../model/index.ts';
import type { Stack, StackPayload } from './stack.ts';

/** The number of bytes that are converted at once. A longer argument list would overflow the call stack. */
const CHUNK_BYTES = 8_192;

/**
 * Returns the body that deploys a stack. It contains the values of the stack's secrets.
 *
 * @param pull Overrides the `pull_policy` of all services.
 */
export function stackRequestOf(
  { services, networks, secrets, configs, protection, rehearses, isPartial, unselected = [] }: Stack,
  pull?: PullPolicy,
): StackRequest {
  const names = new Map(services.map(({ key, spec }) => [key, spec.Name ?? '']));
  return {
    Services: services.map(
      ({
        spec,
        dependsOn,
        pullPolicy,
        build,
        variableFields = {},
        writtenOrders,
        setsParallelism,
        portsWithoutAddress,
      }) => ({
        Spec: spec,
        PullPolicy: pull ?? policyOf(pullPolicy),
        ...(build !== undefined && { IsBuilt: true }),
        VariableFields: variableFields,
        DefaultOrders: ROLLOUT_BLOCKS.filter((block) => !writtenOrders?.includes(block)),
        HasDefaultParallelism: !setsParallelism,
        ...(portsWithoutAddress !== undefined && { PortsWithoutAddress: portsWithoutAddress }),
        DependsOn: dependsOn.map(({ service, condition, isRequired, restartsDependent }) => ({
          Service: names.get(service) ?? service,
          Condition: condition,
          Optional: !isRequired,
          Restart: restartsDependent,
        })),
      }),
    ),
    Networks: networks.flatMap((network) => (network.kind === 'managed' ? network.spec : [])),
    Secrets: secrets.flatMap(withData),
    Configs: configs.flatMap(withData),
    ...(protection && { Protection: protection }),
    ...(rehearses && { Rehearse: 'risky' }),
    ...(isPartial && { Partial: true }),
    ...(unselected.length > 0 && { Unselected: unselected }),
  };
}

/** Every deployment checks a tag that has an interval such as `daily`, and an image to `build` is in no registry. */
function policyOf(key: string | undefined): PullPolicy {
  if (key === 'missing' || key === 'never') return key;
  return key === 'build' ? 'never' : 'always';
}

function withData(payload: StackPayload) {
  return payload.kind === 'managed' ? { ...payload.spec, Data: toBase64(payload.content) } : [];
}

function toBase64(bytes: Uint8Array): string {
  let binary = '';
  for (let offset = 0; offset < bytes.length; offset += CHUNK_BYTES)
    binary += String.fromCharCode(...bytes.subarray(offset, offset + CHUNK_BYTES));
  return btoa(binary);
}
