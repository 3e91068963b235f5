// The choice between light, dark and the system's setting. css/base.css has the colours.

const KEY = 'perdure.theme';

export const theme = () => document.documentElement.dataset.theme ?? 'system';

export function setTheme(name) {
  document.documentElement.dataset.theme = name;
  try {
    localStorage.setItem(KEY, name);
  } catch {
    // The browser forbids storage. The choice lasts until the next reload.
  }
}

export function restoreTheme() {
  try {
    document.documentElement.dataset.theme = localStorage.getItem(KEY) ?? 'system';
  } catch {
    // The browser forbids storage. The system's setting applies.
  }
}
