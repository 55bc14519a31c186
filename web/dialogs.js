// dialogs.js — confirmations before an action, and toasts after it.

import {element} from './format.js';

// Resolves to false, true, or the chosen value when `choices` [{value, label}] are offered.
export function confirmAction(
    {title, text, confirm, danger = false, choices = null, choiceLabel = ''}) {
  const dialog = document.getElementById('dialog');
  const select = choices
      ? element('select', {id: 'dialog-choice'},
            ...choices.map((choice) => element('option', {value: choice.value}, choice.label)))
      : null;
  const go = element('button',
      {type: 'submit', value: 'yes', class: danger ? 'button danger' : 'button primary'}, confirm);
  const cancel = element('button', {type: 'submit', value: 'no', class: 'button'}, 'Cancel');
  // Not a form that is sent anywhere: method=dialog closes the dialog with the button's value.
  const form = element('form', {method: 'dialog'}, element('h2', {id: 'dialog-title'}, title),
      element('p', {id: 'dialog-text'}, text),
      select &&
          element('label', {class: 'dialog-choice'}, element('span', {}, choiceLabel), select),
      element('div', {class: 'dialog-buttons'}, cancel, go));
  dialog.replaceChildren(form);
  dialog.returnValue = '';
  dialog.showModal();
  (danger ? cancel : go).focus();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => {
      const confirmed = dialog.returnValue === 'yes';
      resolve(confirmed ? (select ? {value: select.value} : true) : false);
    }, {once: true});
  });
}

export function toast(text, level = 'good') {
  const close = element('button',
      {type: 'button', class: 'icon-button', 'aria-label': 'Dismiss', onclick: () => box.remove()},
      '×');
  const box = element('div', {class: 'toast', 'data-level': level}, element('p', {}, text), close);
  const toasts = document.getElementById('toasts');
  toasts.append(box);
  while (toasts.children.length > 4) toasts.firstChild.remove();
  setTimeout(() => box.remove(), level === 'good' ? 4000 : 15000);
}
