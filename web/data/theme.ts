const { style } = document.documentElement;

export function restoreTheme(): void {
  style.colorScheme = localStorage.getItem('theme') ?? '';
}

export function switchTheme(): void {
  const isDark = style.colorScheme ? style.colorScheme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  style.colorScheme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', style.colorScheme);
}
