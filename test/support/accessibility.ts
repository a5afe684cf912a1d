import axe from 'axe-core';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';

/** Fails the test if axe finds a serious violation in either theme. */
export async function expectAccessible(on: Page): Promise<void> {
  if (await on.evaluate('window.axe === undefined')) await on.evaluate(axe.source);
  for (const colorScheme of ['dark', 'light'] as const) {
    await on.emulateMedia({ colorScheme });
    const violations = await on.evaluate<axe.Result[]>(
      `axe.run({ preload: false, resultTypes: ['violations'] }).then((result) => result.violations)`,
    );
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    expect
      .soft(
        serious.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`),
        `${on.url()} (${colorScheme})`,
      )
      .toEqual([]);
  }
}
