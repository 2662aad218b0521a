language: de
language_name: Deutsch
title: Welches Bild sieht besser aus?
consent_title: Bevor Sie beginnen
consent: |-
  Sie sehen Paare von Bildern oder kurzen Filmen, A und B, und sagen, welches davon für Sie besser aussieht. Es gibt keine richtige Antwort: Es zählt, was Sie sehen.

  Gespeichert werden Ihre Antworten, wann Sie sie gegeben haben, wie oft Sie zwischen A und B gewechselt haben, die Größe Ihres Bildschirms und wie weit Sie vergrößert haben. Sonst wird nichts über Sie gespeichert, und es werden keine Cookies gesetzt. Sie können jederzeit aufhören, indem Sie die Seite schließen; was Sie bis dahin geantwortet haben, bleibt erhalten, und derselbe Link macht dort weiter.
agree: Ich bin einverstanden, beginnen
question: Welches sieht echter aus, mit weniger störenden Fehlern?
hint_toggle: Die Leertaste oder ein Klick auf das Bild wechselt zwischen A und B, die an derselben Stelle liegen.
hint_toggle_touch: Tippen Sie auf das Bild, um zwischen A und B zu wechseln, die an derselben Stelle liegen.
hint_side: A ist links, B rechts. Beide bewegen und vergrößern sich gemeinsam.
hint_keys: "Tasten: Leertaste wechselt, 1 antwortet A, 2 antwortet B, 3 kein Unterschied, wo das angeboten wird, + - 0 vergrößern, P hält einen Film an."
hint_part: Nur ein Teil ist in voller Größe zu sehen. Ziehen Sie das Bild, um den Rest zu sehen.
picture: Bild {side}
show_a: A zeigen
show_b: B zeigen
shown: "Zu sehen: {side}"
both_shown: "A links, B rechts"
choose_a: A ist besser
choose_b: B ist besser
choose_none: Ich sehe keinen Unterschied
practice: Übung {index} von {count}, zählt nicht
progress: "{index} von {count}"
loading: Lädt …
loading_failed: Ein Bild konnte nicht geladen werden. Neuer Versuch …
offline: Keine Verbindung. Ihre Antwort bleibt auf diesem Gerät und wird immer wieder gesendet.
elsewhere: Diese Studie ging in einem anderen Fenster weiter. Hier ist ihr Stand.
too_fast: Zu viele Anfragen auf einmal. Gleich folgt ein neuer Versuch.
refused: Die Antwort wurde abgelehnt. Laden Sie die Seite neu; hilft das nicht, sagen Sie es denen, die Sie eingeladen haben.
play: Abspielen
pause: Anhalten
zoom_in: Vergrößern
zoom_out: Verkleinern
zoom_fit: Ganzes Bild
zoom_actual: Volle Größe
done_title: Danke
done: Alle Antworten sind gespeichert. Sie können diese Seite schließen.
done_file: "Ein Schritt fehlt noch: Speichern Sie die Datei Ihrer Antworten und senden Sie sie denen, die Sie eingeladen haben."
save_file: Datei speichern
insecure: Diese Seite kann Ihre Antworten nicht unterschreiben. Öffnen Sie sie über https oder als Datei.
no_storage: Dieser Browser speichert nichts für diese Seite. Erlauben Sie ihr das, oder verlassen Sie den privaten Modus.
