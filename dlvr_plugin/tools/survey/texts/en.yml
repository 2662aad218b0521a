language: en
language_name: English
title: Which image looks better?
consent_title: Before you begin
consent: |-
  You will see pairs of images or short clips, labeled A and B, and choose the one that looks better to you. There are no right or wrong answers. We are interested in your own impression.

  We store your answers, when you gave them, how often you switched between A and B, your screen size and how far you zoomed. Nothing else about you is stored, and no cookies are set. You can stop at any time by closing the page. Your answers so far will be kept, and you can use the same link to continue where you left off.
agree: Agree and start
question: Which one looks more realistic and has fewer distracting flaws?
hint_toggle: Press Space or click the image to switch between A and B. Both are shown in the same position.
hint_toggle_touch: Tap the image to switch between A and B. Both are shown in the same position.
hint_side: A is on the left and B is on the right. They move and zoom together.
hint_keys: "Keys: Space to switch, 1 to choose A, 2 to choose B, 3 for no difference (if offered), + - 0 to zoom, P to pause a clip."
hint_part: Only part of the image is visible at this size. Drag it to see the rest.
picture: Image {side}
show_a: Show A
show_b: Show B
shown: "Showing {side}"
both_shown: "A on the left, B on the right"
choose_a: A is better
choose_b: B is better
choose_none: I see no difference
practice: Practice {index} of {count} (not counted)
progress: "{index} of {count}"
loading: Loading …
loading_failed: An image could not be loaded. Retrying …
offline: No connection. Your answer is saved on this device and will be sent when the connection is restored.
elsewhere: You continued this study in another tab or window. This page now shows your current progress.
too_fast: Too many requests. Retrying in a moment.
refused: Your answer was not accepted. Please reload the page. If the problem persists, contact the person who invited you.
play: Play
pause: Pause
zoom_in: Zoom in
zoom_out: Zoom out
zoom_fit: Fit to window
zoom_actual: Full size
done_title: Thank you
done: All your answers have been saved. You can now close this page.
done_file: "One last step: download your answer file and send it to the person who invited you."
save_file: Download answer file
insecure: This page cannot digitally sign your answers. Please open it over HTTPS or as a local file.
no_storage: Your browser is not allowing this page to save data. Please allow site storage or turn off private browsing.
