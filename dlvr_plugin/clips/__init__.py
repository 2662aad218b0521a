"""Reading and writing of clips that are stored as frame folders, LMDB datasets or video files."""
