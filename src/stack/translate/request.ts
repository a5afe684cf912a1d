import type { StackRequest } from '../../model/index.ts';
import type { Stack, StackPayload } from './stack.ts';

/** The number of bytes that are converted at once. A longer argument list would overflow the call stack. */
const CHUNK_BYTES = 8_192;

/** Returns the body that deploys a stack. It contains the values of the stack's secrets. */
export function stackRequestOf({ services, networks, secrets, configs }: Stack): StackRequest {
  const names = new Map(services.map(({ key, spec }) => [key, spec.Name ?? '']));
  return {
    Services: services.map(({ spec, dependsOn }) => ({
      Spec: spec,
      DependsOn: dependsOn.map(({ service, condition, isRequired, restartsDependent }) => ({
        Service: names.get(service) ?? service,
        Condition: condition,
        Optional: !isRequired,
        Restart: restartsDependent,
      })),
    })),
    Networks: networks.flatMap((network) => (network.kind === 'managed' ? network.spec : [])),
    Secrets: secrets.flatMap(withData),
    Configs: configs.flatMap(withData),
  };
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
