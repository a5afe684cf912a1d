import { limits, reservations, type ServiceSpec } from '../../../model/index.ts';

/** What a person should know of an accepted spec, in the answer to its creation or update. */
export function serviceWarnings({ TaskTemplate = {} }: ServiceSpec): readonly string[] {
  const limit = limits(TaskTemplate);
  const reserved = reservations(TaskTemplate);
  const warnings: string[] = [];
  if (limit.nanoCpus > 0 && reserved.nanoCpus > limit.nanoCpus)
    warnings.push(
      `--reserve-cpu (${reserved.nanoCpus / 1e9}) is above --limit-cpu (${limit.nanoCpus / 1e9}): nodes keep free what a task can never use`,
    );
  if (limit.memoryBytes > 0 && reserved.memoryBytes > limit.memoryBytes)
    warnings.push(
      `--reserve-memory (${reserved.memoryBytes} bytes) is above --limit-memory (${limit.memoryBytes} bytes): nodes keep free what a task can never use`,
    );
  return warnings;
}
