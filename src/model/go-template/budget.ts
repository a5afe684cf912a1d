import { modelError } from '../errors.ts';

/** Characters that functions may take and give: a daemon does nothing else meanwhile, at worst for 25 ms a million. */
const CHARACTERS = 8 * 1024 * 1024;

/** To read a word of an action and work it out takes as long as so many characters. */
const CHARACTERS_A_WORD = 100;

/** The work that templates may take together: those of one spec, or the files of one task. A limit for each alone is none for thousands. */
export class TemplateBudget {
  #left = CHARACTERS;

  get isSpent(): boolean {
    return this.#left < 0;
  }

  /** Throws `template-invalid` once there is none left. */
  spend(characters: number): void {
    this.#left -= characters;
    if (this.isSpent)
      throw modelError('template-invalid', {
        why: 'template: expansion: the templates take too much work together: make them fewer or simpler',
      });
  }

  spendWord(): void {
    this.spend(CHARACTERS_A_WORD);
  }
}
