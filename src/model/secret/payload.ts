import type { Config, Secret } from './secret.ts';

export type PayloadKind = 'secret' | 'config';

/** What a secret or config holds, as a node gets it for its tasks. It never changes under its id. */
export interface Payload {
  readonly ID: string;
  /** Base64. */
  readonly Data: string;
  /** To be expanded for each task. */
  readonly IsTemplate: boolean;
}

/** The payload of a stored secret or config. */
export function payloadOf({ ID, Spec, Internal }: Secret | Config): Payload {
  const Data = 'Data' in Internal ? Internal.Data : 'Data' in Spec ? Spec.Data : undefined;
  return { ID, Data: Data ?? '', IsTemplate: Spec.Templating?.Name === 'golang' };
}
