/** A placeholder is a service without tasks that `ruche run` has deployed, so that a command can use its image and its volumes. */
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';

const PLACEHOLDER_LABEL = 'ruche.run.placeholder';

/** The labels that would start tasks or attract visitors. Those that decide how volumes are stored stay. */
const ACTIVE_LABEL = /^ruche\.(autoscale|cron|http|image\.watch)\b/;

export const isPlaceholder = (spec: ServiceSpec): boolean => labelValue(spec, PLACEHOLDER_LABEL);

export function placeholderOf(spec: ServiceSpec): ServiceSpec {
  const kept = Object.entries(spec.Labels ?? {}).filter(([label]) => !ACTIVE_LABEL.test(label));
  const Labels = { ...Object.fromEntries(kept), [PLACEHOLDER_LABEL]: 'true' };
  return { ...spec, Labels, Mode: { Replicated: { Replicas: 0 } } };
}
