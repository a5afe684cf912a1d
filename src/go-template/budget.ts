import { goTemplateError } from './errors.ts';

/**
 * The total number of characters that template functions may consume and produce. Expansion blocks the event loop for
 * up to 25 ms per million characters.
 */
const BUDGET_CHARACTERS = 8 * 1024 * 1024;

/** The cost of parsing and evaluating one word of an action, expressed in characters. */
const CHARACTERS_PER_WORD = 100;

/**
 * Limits the total work for all templates of one spec, or all templated files of one task. A limit per template would
 * not bound the work for thousands of templates.
 */
export class TemplateBudget {
  #remaining: number;

  constructor(characters = BUDGET_CHARACTERS) {
    this.#remaining = characters;
  }

  get isExhausted(): boolean {
    return this.#remaining < 0;
  }

  /** Throws `template-invalid` once the budget is exhausted. */
  spend(characters: number): void {
    this.#remaining -= characters;
    if (this.isExhausted)
      throw goTemplateError('template-invalid', {
        reason: 'template: expansion: the templates are too expensive to evaluate: use fewer or simpler templates',
      });
  }

  spendWord(): void {
    this.spend(CHARACTERS_PER_WORD);
  }
}
