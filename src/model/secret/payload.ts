import type { Config } from '../config/config.ts';
import { modelError } from '../errors.ts';
import { map, string, struct } from '../json/schema.ts';
import type { Secret } from './secret.ts';

export const driverSchema = struct('Driver', { Name: string(), Options: map(string()) });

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

/** Refuses an update of a secret or config that changes more than labels; data may be left out or sent again as it is. */
export function checkOnlyLabels(
  stored: { readonly Name?: string; readonly Data?: string },
  sent: { readonly Name?: string; readonly Data?: string },
): void {
  const isSameData = sent.Data === undefined || sent.Data === '' || sent.Data === stored.Data;
  if (sent.Name !== stored.Name || !isSameData) throw modelError('only-labels');
}

/** Swarm takes any driver and fails when a task starts; refused here on purpose. An empty one means none. */
export function checkTemplating({ Templating }: { readonly Templating?: { readonly Name?: string } }): void {
  const name = Templating?.Name ?? '';
  if (name !== '' && name !== 'golang') {
    throw modelError('never-works', {
      what: `unknown templating driver ${JSON.stringify(name)}: the only one is golang`,
    });
  }
}

/** Whether base64 holds at least one byte and fewer than `limit`. */
export function isWithin(data: string | undefined, limit: number): boolean {
  if (data === undefined) return false;
  const padding = data.endsWith('==') ? 2 : data.endsWith('=') ? 1 : 0;
  const bytes = (data.length / 4) * 3 - padding;
  return bytes > 0 && bytes < limit;
}
