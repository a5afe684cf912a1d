import type { Problem } from '../../contract/index.ts';
import { type Explanation, remediesOf } from '../../model/index.ts';

/** Returns the fields of a problem that have its hint, as text and as data. */
export function hintFields(hint: Explanation | undefined): Pick<Problem, 'Hint' | 'Remedies'> {
  return hint === undefined ? {} : { Hint: String(hint), ...remediesOf(hint) };
}
