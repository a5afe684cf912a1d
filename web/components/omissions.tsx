import type { Omission } from '../../src/contract/index.ts';
import { Checkbox } from './fields.tsx';

interface Props {
  readonly omissions: readonly Omission[];
  /** The values of `Accept` whose boxes are checked. */
  readonly accepted: readonly string[];
  readonly onChange: (accepted: string[]) => void;
}

/** Lists what a stack has and a plan lacks. The user gives up each thing with its own box. */
export function Omissions({ omissions, accepted, onChange }: Props) {
  if (omissions.length === 0) return null;
  return (
    <fieldset className="field">
      <legend>Check what you want to give up</legend>
      {Array.from(
        Map.groupBy(omissions, ({ Accept }) => Accept),
        ([key, group]) => (
          <Checkbox
            key={key}
            label={group.map(({ Message }) => Message).join('; ')}
            checked={accepted.includes(key)}
            onChange={(isChecked) => onChange(isChecked ? [...accepted, key] : accepted.filter((each) => each !== key))}
          />
        ),
      )}
    </fieldset>
  );
}
